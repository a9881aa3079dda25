// Command shards counts visits by key, spread over all replicas. Ask any replica:
//
//	curl -X POST localhost:8080/acme
//
// The counts of each shard are in its journal. Each visit that was answered counts once, even if
// replicas are killed.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"

	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
)

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	addr := flag.String("http", "localhost:8080", "address of the service")
	flag.Parse()

	err := replica.Run(context.Background(), cfg, func(_ context.Context, r *replica.Replica) error {
		return run(r, *addr)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func run(r *replica.Replica, addr string) error {
	visits := r.Node().Shards("visits", 64)
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{key}", func(w http.ResponseWriter, req *http.Request) {
		key := req.PathValue("key")
		count, err := shard.Do[int](req.Context(), visits, key, visit{Key: key})
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}

		owner, _ := visits.Owner(key) // no name if the shard has just moved
		fmt.Fprintf(w, "%d on %s\n", count, owner.Node)
	})

	r.Go(func(ctx context.Context) error { return visits.Run(ctx, own) })
	r.Serve(&http.Server{Addr: addr, Handler: mux})
	return r.Wait()
}

// counts is the state of a shard: the visits of each of its keys.
type counts map[string]int

// visit is the event that changes the counts.
type visit struct{ Key string }

func (c *counts) apply(v visit) int {
	(*c)[v.Key]++
	return (*c)[v.Key]
}

// own runs for each shard that this replica owns.
func own(ctx context.Context, s *shard.Shard) error {
	machine, err := shard.OpenMachine(ctx, s, (*counts).apply)
	if err != nil {
		return err // another replica takes the shard
	}
	return machine.Serve(nil)
}
