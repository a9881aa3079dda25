package shard_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// Each shard counts its calls in memory, and saves the count before it moves.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// Without a peers file, the node is a cluster of one.
	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.Background())

	tenants := node.Shards("tenants", 4)
	saved := kv.Typed[int64](node.KV(), "calls/", nil)

	own := func(ctx context.Context, s *shard.Shard) error {
		var calls atomic.Int64
		s.Handle(func(_ context.Context, r transport.Message) (transport.Message, error) {
			calls.Add(1)
			return transport.Message{Body: fmt.Appendf(nil, "%s is in shard %d", r.Subject, s.Index())}, nil
		})

		<-s.Draining()
		add := func(old int64) (int64, error) { return old + calls.Load(), nil }
		_, _, err := saved.Update(ctx, fmt.Sprint(s.Index()), add, kv.IfHeld(s))
		return err
	}

	// Every replica runs a worker.
	working, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	worker.Go(func() {
		if err := tenants.Run(working, own); err != nil {
			log.Fatal(err)
		}
	})

	// Any node can call the owner of a key.
	reply, err := tenants.Call(ctx, "acme", nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(reply.Body))

	stop() // drains the shards
	worker.Wait()

	item, err := saved.Get(ctx, fmt.Sprint(tenants.Of("acme")))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("saved calls:", item.Value)
	// Output:
	// acme is in shard 0
	// saved calls: 1
}
