package kith_test

import (
	"context"
	"fmt"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
	"log"
	"time"
)

// Every replica calls Run, and gets its share of the shards. Any node can call the owner of a key.
func ExampleNode_Shards() {
	node := startSolo()
	tenants := node.Shards("tenants", 4)

	ended := make(chan error, 1)
	go func() {
		ended <- tenants.Run(context.Background(), func(_ context.Context, s *shard.Shard) error {
			// Load the state of shard s.Index() here.
			s.Handle(func(_ context.Context, m transport.Message) (transport.Message, error) {
				return transport.Message{Body: fmt.Appendf(nil, "%s is in shard %d", m.Subject, s.Index())}, nil
			})

			<-s.Draining() // the shard moves to another replica: save its state with kv.IfHeld(s)
			return nil
		})
	}()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	reply, err := tenants.Call(ctx, "acme", nil) // waits until the shard has an owner
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s, on %s\n", reply.Body, reply.Peer)

	node.Leave(context.Background()) // drains the shards, which ends Run
	if err := <-ended; err != nil {
		log.Fatal(err)
	}
	// Output: acme is in shard 0, on solo
}
