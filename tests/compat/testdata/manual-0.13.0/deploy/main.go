package main

import (
	"context"
	"log"
	"log/slog"
	"os"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/replica"
)

func main() {
	cfg := replica.Config{
		Node: kith.Config{Dir: "/var/lib/shop", Logger: slog.Default()},
		API:  httpapi.Config{HealthAddr: ":2034"},
	}
	if seeds := os.Getenv("SHOP_SEEDS"); seeds != "" { // step 3, without a list
		cfg.Node.Join, cfg.Node.Expect = seeds, 3
	}

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err) // systemd restarts the program
	}
}

func run(ctx context.Context, r *replica.Replica) error {
	// Add your work here, with r.Lead, replica.Each, r.Go and r.Serve.
	return r.Wait()
}
