package shard_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

// Each shard counts the hits of its tenants. The second worker continues where the first one has
// stopped, as it would after a crash.
func ExampleOpenMachine() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.Background())

	type Counts map[string]int
	type Hit struct{ Tenant string }

	own := func(ctx context.Context, s *shard.Shard) error {
		counts, err := shard.OpenMachine(ctx, s, func(state *Counts, hit Hit) int {
			(*state)[hit.Tenant]++
			return (*state)[hit.Tenant]
		})
		if err != nil {
			return err
		}
		return counts.Serve(nil)
	}

	hits := node.Shards("hits", 4)
	for range 2 {
		working, stop := context.WithCancel(ctx)
		var worker sync.WaitGroup
		worker.Go(func() {
			if err := hits.Run(working, own); err != nil {
				log.Fatal(err)
			}
		})

		count, err := shard.Do[int](ctx, hits, "acme", Hit{Tenant: "acme"})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("hits of acme:", count)

		stop()
		worker.Wait()
	}
	// Output:
	// hits of acme: 1
	// hits of acme: 2
}
