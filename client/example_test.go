package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

func Example() {
	address, token, stop := startAgent()
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	c, err := client.New(address, token) // or several addresses, with commas
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	if _, err := c.Set(ctx, "motd", []byte("good morning"), client.WriteOptions{}); err != nil {
		log.Fatal(err)
	}
	entry, err := c.Get(ctx, "motd")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", entry.Key, entry.Value)
	// Output: motd: good morning
}

// Locks belong to a session, which the client renews in the background.
func ExampleSession_Lock() {
	address, token, stop := startAgent()
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	c, err := client.New(address, token)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	session, err := c.Session(ctx, client.SessionOptions{TTL: 30 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	defer session.Close(context.WithoutCancel(ctx))

	held, err := session.Lock(ctx, "report", client.LockOptions{})
	if err != nil {
		log.Fatal(err)
	}
	// Work with held.Context(), which ends before the lock can pass on.
	fmt.Println("held:", held.Context().Err() == nil)

	if err := held.Release(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("held:", held.Context().Err() == nil)
	// Output:
	// held: true
	// held: false
}

// startAgent serves a cluster of one, as "kith agent --standalone" does.
func startAgent() (address, token string, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}

	token = "example-token"
	listener, err := httpapi.Listen(ctx, "127.0.0.1:0", token)
	if err != nil {
		log.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- httpapi.Serve(ctx, listener, httpapi.New(node, httpapi.Options{Token: token})) }()

	return listener.Addr().String(), token, func() {
		cancel()
		if err := errors.Join(<-served, node.Close()); err != nil {
			log.Fatal(err)
		}
	}
}
