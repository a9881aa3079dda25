// Command jobs is the node charlie, with a worker and an offer of the queue "sums". Each job adds its
// argument to the key "sum". A negative one first ends the process, once.
package main

import (
	"context"
	"log"
	"os"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

func main() {
	cfg := replica.Config{Node: kith.Config{Name: "charlie", PeersPath: "peers.json", Dir: "charlie"}}
	err := replica.Run(context.Background(), cfg, func(_ context.Context, r *replica.Replica) error {
		sums := jobs.New[int64](r.Node(), "sums", jobs.Options{})
		r.Work(sums.Offer())
		r.Work(sums.Worker(2, func(_ context.Context, j *jobs.Job[int64]) error {
			if j.Args < 0 && j.Attempt == 1 {
				os.Exit(3)
			}
			j.Txn.Then(kv.OpAdd("sum", j.Args))
			return nil
		}))
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
}
