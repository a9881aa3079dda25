// Command orders shows the order of a stop in a program with handlers. Every replica consumes
// one-way messages, and the leader of a group serves requests. A roll-out loses neither.
//
// It can take the place of the program in docs/deploy.md, whose unit provides the list and the key.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

func main() {
	cfg := kith.Config{Logger: slog.Default(), DrainTimeout: 10 * time.Second}
	cfg.NoBootstrap = os.Getenv("SHOP_NO_BOOTSTRAP") != ""
	if seeds := os.Getenv("SHOP_SEEDS"); seeds != "" {
		cfg.Join, cfg.Expect = seeds, 3
	}

	var apiCfg httpapi.Config
	flag.StringVar(&cfg.PeersPath, "peers", "", "peers file (default $PEERS_PATH)")
	flag.StringVar(&cfg.Dir, "dir", "/var/lib/shop", "state directory")
	flag.StringVar(&apiCfg.HealthAddr, "health", ":2034", "address for probes and Prometheus")
	flag.Parse()

	if err := run(cfg, apiCfg); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

func run(cfg kith.Config, apiCfg httpapi.Config) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	events := make(chan string, 100)
	var consumer sync.WaitGroup
	consumer.Go(func() {
		for event := range events {
			slog.Info("consumed", "event", event)
		}
	})
	defer consumer.Wait()
	defer close(events) // last, when the node has ended

	node, err := kith.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer node.Close()

	err = node.Handle("event", func(ctx context.Context, m transport.Message) (transport.Message, error) {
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

	api, err := httpapi.Start(ctx, node, apiCfg) // before Ready: you need it most when Ready blocks
	if err != nil {
		return err
	}
	defer api.Close()

	failed := make(chan error, 1)
	go func() { // Leave ends Lead; the signal does not
		failed <- node.Group("service").Lead(context.Background(), 1, func(ctx context.Context) error {
			return lead(ctx, node)
		})
	}()
	select {
	case <-ctx.Done():
	case err = <-failed: // also when the node has ended
	}

	drainErr := api.Drain() // /readyz fails from now on
	// With an HTTP server of your own: wait for its load balancer here, and then shut it down.

	leaving, cancel := context.WithTimeout(context.Background(), 25*time.Second)
	defer cancel()
	return errors.Join(err, drainErr, node.Leave(leaving))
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
	defer node.Unhandle("order")

	slog.Info("leading")
	<-ctx.Done()
	return nil
}
