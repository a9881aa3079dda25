package cron_test

import (
	"context"
	"fmt"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/transport"
)

func Example() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	node, err := kith.Start(ctx, kith.Config{Standalone: true, PeersPath: "none.json"}) // or a replica of your cluster
	if err != nil {
		fmt.Println(err)
		return
	}
	defer node.Leave(context.Background())
	backup := func(_ context.Context, m transport.Message) (transport.Message, error) {
		fmt.Printf("backup: %s\n", m.Body)
		cancel()
		return transport.Message{}, nil
	}
	if err := node.Handle("backup", backup); err != nil {
		fmt.Println(err)
		return
	}

	// With package replica, pass the program's context instead, and omit Drain.
	schedule, err := cron.Add(context.Background(), node, "@every 1s", "backup", map[string]string{"to": "s3"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer schedule.Drain(context.Background()) // a running call finishes before the node leaves

	<-ctx.Done()
	// Output: backup: {"to":"s3"}
}
