// Command orders is a program with handlers. Every replica consumes one-way messages, and the
// leader of a group serves requests. A rolling restart loses no message and no request.
//
// It can take the place of the program in docs/deploy.md, whose systemd unit provides the peers
// list and the cluster key.
package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/transport"
)

func main() {
	cfg := replica.Config{Node: kith.Config{Logger: slog.Default(), DrainTimeout: 10 * time.Second}}
	if seeds := os.Getenv("SHOP_SEEDS"); seeds != "" {
		cfg.Node.Join, cfg.Node.Expect = seeds, 3
	}

	flag.StringVar(&cfg.Node.PeersPath, "peers", "", "peers file (default $PEERS_PATH)")
	flag.StringVar(&cfg.Node.Dir, "dir", "/var/lib/shop", "state directory")
	flag.StringVar(&cfg.API.HealthAddr, "health", ":2034", "address for probes and Prometheus")
	flag.Parse()

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(_ context.Context, r *replica.Replica) error {
	events := make(chan string, 100)
	var consumer sync.WaitGroup
	consumer.Go(func() {
		for event := range events {
			slog.Info("consumed", "event", event)
		}
	})
	defer consumer.Wait()
	defer close(events) // after the node has left

	node := r.Node()
	err := node.Handle("event", func(ctx context.Context, m transport.Message) (transport.Message, error) {
		select {
		case events <- string(m.Body):
			return transport.Message{}, nil
		case <-ctx.Done():
			return transport.Message{}, context.Cause(ctx)
		}
	})
	if err != nil {
		return err
	}

	r.Lead(node.Group("service"), 1, func(ctx context.Context) error { return lead(ctx, node) })
	return r.Wait()
}

// lead serves the calls with transport.LeaderOf("service") while this replica leads.
func lead(ctx context.Context, node *kith.Node) error {
	fence := kv.IfHeld(group.MemberOf(ctx))
	err := node.Handle("order", func(ctx context.Context, m transport.Message) (transport.Message, error) {
		_, err := node.KV().Set(ctx, "orders/latest", m.Body, fence)
		return transport.Message{}, err
	})
	if err != nil {
		return err
	}
	defer node.Unhandle("order") // later calls are not done, and go to the next leader

	slog.Info("leading")
	<-ctx.Done()
	return nil
}
