package shard_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// Each shard counts the hits of its tenants. The second worker continues where the first one has
// stopped, as it would after a crash.
func ExampleOpenJournal() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	node, err := kith.Start(ctx, kith.Config{Name: "alpha", Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	type Counts map[string]int
	type Hit struct{ Tenant string }

	own := func(ctx context.Context, s *shard.Shard) error {
		counts, err := shard.OpenJournal(ctx, s, func(state *Counts, hit Hit) { (*state)[hit.Tenant]++ })
		if err != nil {
			return err
		}

		s.Handle(func(ctx context.Context, r transport.Message) (reply transport.Message, _ error) {
			if err := counts.Append(ctx, Hit{Tenant: r.Subject}); err != nil {
				return reply, err
			}
			counts.Read(func(state *Counts) { reply.Body = fmt.Append(nil, (*state)[r.Subject]) })
			return reply, nil
		})

		<-s.Draining()
		return nil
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

		reply, err := hits.Call(ctx, "acme", nil)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("hits of acme: %s\n", reply.Body)

		stop()
		worker.Wait()
	}
	// Output:
	// hits of acme: 1
	// hits of acme: 2
}
