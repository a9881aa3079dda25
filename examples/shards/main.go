// Command shards counts visits by key, spread over all replicas. Ask any replica:
//
//	curl -X POST localhost:8080/acme
//
// The counts of each shard are in its journal. Each visit that was answered counts once, also when
// replicas are killed.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	addr := flag.String("http", "localhost:8080", "address of the service")
	flag.Parse()

	if err := run(*name, *addr); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run serves until a signal arrives or something fails.
func run(name, addr string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	visits := node.Shards("visits", 64)
	http.HandleFunc("POST /{key}", func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		count, err := shard.Do[int](r.Context(), visits, key, visit{Key: key})
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}

		owner, _ := visits.Owner(key) // no name if the shard has just moved
		fmt.Fprintf(w, "%d on %s\n", count, owner.Node)
	})

	server := &http.Server{Addr: addr}
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	go func() { failed <- visits.Run(context.Background(), own) }() // Leave ends Run; the signal does not
	select {
	case <-ctx.Done():
	case err = <-failed:
	}

	// Requests finish first. Then the deferred Leave hands the shards over.
	// Behind a load balancer, fail /readyz and wait before this, as examples/chat does.
	draining, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	server.Shutdown(draining)
	return err
}

// counts is the state of a shard: the visits of each of its keys.
type counts map[string]int

// visit is the event that changes it.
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
