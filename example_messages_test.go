package kith_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/kith-go/kith/transport"
)

// Request asks a node by name, and Call asks any node that handles the subject.
func ExampleNode_Request() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	err := node.Handle("greet", func(_ context.Context, m transport.Message) (transport.Message, error) {
		return transport.Message{Body: fmt.Appendf(nil, "hello, %s", m.Body)}, nil
	})
	if err != nil {
		log.Fatal(err)
	}

	reply, err := node.Request(ctx, "solo", "greet", []byte("alice"))
	if err != nil {
		log.Fatal(err) // kith.OutcomeOf(err) reports whether the handler has run
	}
	fmt.Printf("%s\n", reply.Body)

	reply, err = node.Call(ctx, "greet", []byte("bob"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s, from %s\n", reply.Body, reply.Peer)
	// Output:
	// hello, alice
	// hello, bob, from solo
}

// A publication reaches the current subscribers on all nodes. It is not stored.
func ExampleNode_Publish() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	subscription, err := node.Subscribe("cache/", transport.Prefix())
	if err != nil {
		log.Fatal(err)
	}
	defer subscription.Close()
	if err := subscription.Ready(ctx); err != nil { // the connected nodes know of it now
		log.Fatal(err)
	}

	if _, err := node.Publish(ctx, "cache/users", []byte("alice")); err != nil {
		log.Fatal(err)
	}

	m, err := subscription.Next(ctx)
	if err != nil {
		log.Fatal(err) // a *transport.LagError means that publications were lost
	}
	fmt.Printf("drop %s from %s\n", m.Body, m.Subject)
	// Output: drop alice from cache/users
}
