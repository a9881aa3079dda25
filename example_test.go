package kith_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

// This program runs a node of the cluster that peers.json describes, and prints each change of its membership.
func ExampleStart() {
	ctx := context.Background()
	node, err := kith.Start(ctx, kith.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.WithoutCancel(ctx))
	for view, err := range node.WatchMembers(ctx) {
		if err != nil {
			log.Print(err)
			break
		}
		for _, change := range view.Changes {
			fmt.Println(change.Member.Name, change.Kind)
		}
		fmt.Println("now:", view)
	}
}

// startSolo starts a cluster of one node for the examples below.
func startSolo() *kith.Node {
	node, err := kith.Start(context.Background(), kith.Config{Name: "solo", Standalone: true, PeersPath: "none.json", Tags: map[string]string{"zone": "a"}})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

func ExampleNode_Members() {
	node := startSolo()
	defer node.Leave(context.Background())
	for _, m := range node.Members() {
		fmt.Println(m.PID, m.Name, m.Status, m.Addr.Addr(), m.Tags)
	}
	// Output: 1 solo alive 127.0.0.1 map[zone:a]
}

func ExampleNode_WatchPeers() {
	node := startSolo()
	defer node.Leave(context.Background())
	for change, err := range node.WatchPeers(context.Background()) {
		if err != nil {
			fmt.Println(err) // the file is invalid, or the node is closed
			continue
		}
		fmt.Println(len(change.Current.Peers), "peers")
		break
	}
	// Output: 1 peers
}

// Set returns when a majority of the nodes has the write on disk. From then on every node reads it.
func ExampleNode_KV() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if _, err := node.KV().Set(ctx, "motd", []byte("good morning")); err != nil {
		log.Fatal(err) // kith.OutcomeOf(err) reports whether the write was done
	}
	entry, err := node.KV().Get(ctx, "motd")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", entry.Key, entry.Value)
	// Output: motd: good morning
}

// With IfRevision a write fails if the key has changed since it was read, so that no update is lost.
func ExampleNode_KV_conditional() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	store := node.KV()
	read, err := store.Set(ctx, "limit", []byte("100"))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Set(ctx, "limit", []byte("200"), kv.IfRevision(read)); err != nil {
		log.Fatal(err)
	}
	_, err = store.Set(ctx, "limit", []byte("300"), kv.IfRevision(read)) // the revision has changed
	conflict, ok := errors.AsType[*kv.ConflictError](err)
	fmt.Println(ok && conflict.Actual > read, kith.OutcomeOf(err))
	// Output: true not done
}

// A watch first yields the current keys, then every change in order.
func ExampleNode_KV_watch() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	store := node.KV()
	if _, err := store.Set(ctx, "config/limit", []byte("100")); err != nil {
		log.Fatal(err)
	}
	for c, err := range store.Watch(ctx, "config/", 0) {
		if err != nil {
			log.Fatal(err)
		}
		switch c.Kind {
		case kv.Synced: // all current keys are received; changes follow
			if _, err := store.Delete(ctx, "config/limit"); err != nil {
				log.Fatal(err)
			}
		case kv.Written:
			fmt.Printf("%s is %s\n", c.Key, c.Value)
		case kv.Deleted:
			fmt.Printf("%s is deleted\n", c.Key)
			return
		}
	}
	// Output:
	// config/limit is 100
	// config/limit is deleted
}

// One caller in the whole cluster holds a lock at a time. With IfHeld, a write fails once the lock
// has passed on.
func ExampleNode_Lock() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	held, err := node.Lock("report").Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}

	// Work with held.Context(), which ends if the lock is lost.
	_, err = node.KV().Set(held.Context(), "report", []byte("done"), kv.IfHeld(held))
	fmt.Println("the holder writes:", err == nil)

	if err := held.Release(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = node.KV().Set(ctx, "report", []byte("late"), kv.IfHeld(held))
	fmt.Println("a late write is refused:", errors.Is(err, kv.ErrNotHeld))
	// Output:
	// the holder writes: true
	// a late write is refused: true
}

// Every replica calls Lead, and one at a time runs the function. If that replica fails, the next
// one takes over.
func ExampleNode_Group_lead() {
	node := startSolo()
	signaled, stop := context.WithCancel(context.Background())

	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- node.Group("mailer").Lead(context.Background(), 1, func(ctx context.Context) error {
			fmt.Println(node.Name(), "leads")
			stop() // in a program, a signal does this

			<-ctx.Done() // do the leader's work until ctx ends
			fmt.Println(node.Name(), "stops")
			return nil
		})
	}()

	<-signaled.Done()
	node.Leave(context.Background()) // finishes running requests, and then ends Lead
	if err := <-ended; !errors.Is(err, kith.ErrClosed) {
		log.Fatal(err)
	}
	// Output:
	// solo leads
	// solo stops
}
