package main

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
)

func main() {
	cfg := kith.Config{
		Dir:         "/var/lib/shop",
		NoBootstrap: os.Getenv("SHOP_NO_BOOTSTRAP") != "", // step 5
		Logger:      slog.Default(),
	}
	if seeds := os.Getenv("SHOP_SEEDS"); seeds != "" { // step 3, without a list
		cfg.Join, cfg.Expect = seeds, 3
	}

	if err := run(cfg); err != nil {
		log.Fatal(err)
	}
}

func run(cfg kith.Config) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer node.Close()

	// The kith command, backups and health checks need this API.
	api, err := httpapi.Start(ctx, node, httpapi.Config{HealthAddr: ":2034"})
	if err != nil {
		return err
	}
	defer api.Close()

	failed := make(chan error, 2) // for the errors that end your goroutines
	// Start your work here, in goroutines: Lead, shards, your HTTP server.

	select {
	case <-ctx.Done():
	case err = <-failed:
	case <-node.Context().Done(): // systemd restarts the program
		return context.Cause(node.Context())
	}

	err = errors.Join(err, api.Drain()) // /readyz fails from now on
	time.Sleep(8 * time.Second)         // until the load balancer has noticed; omit it without one

	// Shut your HTTP server down here.
	return errors.Join(err, node.Leave(context.Background()))
}
