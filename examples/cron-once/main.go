// Command cron-once calls a function at fixed times. Every replica has the function and the schedule, and each call is made
// once: the other replicas take over when one is killed, also at the full minute.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/transport"
)

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	schedule := flag.String("schedule", "* * * * *", "when to write the report, as in a crontab")
	flag.Parse()

	err := replica.Run(context.Background(), cfg, func(ctx context.Context, r *replica.Replica) error {
		return run(ctx, r, *schedule)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, r *replica.Replica, schedule string) error {
	node := r.Node()
	report := func(_ context.Context, m transport.Message) (transport.Message, error) {
		fmt.Printf("%s: report by %s\n", m.Header[cron.FireTime], node.Name())
		return transport.Message{}, nil
	}
	if err := node.Handle("report", report); err != nil {
		return err
	}

	// At a stop, a report that this replica has begun gets Config.StopTimeout to finish.
	if _, err := cron.Add(ctx, node, schedule, "report", nil); err != nil {
		return err
	}
	return r.Wait()
}
