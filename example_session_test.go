package kith_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
)

// keepKeys calls write in each session of the node, until ctx or the node ends.
func keepKeys(ctx context.Context, node *kith.Node, write func(context.Context) error) {
	for ctx.Err() == nil && node.Context().Err() == nil {
		session, err := node.Session(ctx) // before the write
		if err == nil {
			err = write(ctx)
		}
		if err != nil {
			log.Print(err)
			time.Sleep(time.Second)
			continue
		}

		select {
		case <-session.Done(): // the cluster deletes the keys
		case <-ctx.Done():
		}
	}
}

// A broker announces a client in an ephemeral key, and again whenever it has lost its session.
func ExampleNode_Session() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	node, err := kith.Start(ctx, kith.Config{Standalone: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.Background())

	keepKeys(ctx, node, func(ctx context.Context) error {
		key := "routes/alice/" + node.Name() // the client may have moved to another broker meanwhile
		if _, err := node.KV().Set(ctx, key, []byte(node.Name()), kv.Ephemeral()); err != nil {
			return err
		}
		fmt.Println("announced alice")
		stop() // a real program continues
		return nil
	})
	// Output: announced alice
}
