// Command ratelimit is a web service whose replicas share a rate limit for each client address. The
// counts are in the cluster, so they stay exact while replicas restart.
//
//	export PEERS_PATH=testdata/peers/loopback.json
//	go run ./examples/ratelimit -name alpha -listen localhost:8081 &
//	go run ./examples/ratelimit -name bravo -listen localhost:8082 &
//	go run ./examples/ratelimit -name charlie -listen localhost:8083 &
//	curl -i localhost:8081
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/ratelimit"
)

func main() {
	var cfg kith.Config
	var limit ratelimit.Limit
	flag.StringVar(&cfg.Name, "name", "", "name of this replica in the peers file")
	flag.IntVar(&limit.Calls, "requests", 10, "requests of one client in a window")
	flag.IntVar(&limit.Clients, "clients", 100_000, "new clients in a window")
	flag.DurationVar(&limit.Per, "window", time.Minute, "length of a window")
	flag.BoolVar(&limit.LocalFallback, "fail-open", false, "count in this replica if the cluster cannot")
	listen := flag.String("listen", "localhost:8080", "serve at this address")
	flag.Parse()
	if limit.Calls < 1 || limit.Clients < 1 || limit.Per <= 0 {
		log.Fatal("-requests, -clients and -window must be positive")
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, cfg, limit, *listen); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

// run serves until ctx or the node ends.
func run(ctx context.Context, cfg kith.Config, limit ratelimit.Limit, listen string) error {
	node, err := kith.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer node.Close()

	limiter, err := ratelimit.New(node, "hello", limit)
	if err != nil {
		return err
	}

	// Behind load balancers, pass their networks to ByAddress.
	handler := limiter.Middleware(ratelimit.ByAddress())(http.HandlerFunc(hello))

	// The port opens when this replica can count.
	if err := node.Ready(ctx); err != nil {
		return err
	}

	server := &http.Server{Addr: listen, Handler: handler, ReadTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()

	select {
	case <-ctx.Done():
	case <-node.Context().Done():
		return context.Cause(node.Context())
	case err = <-failed:
	}

	// Requests end before the node leaves, so each one that was counted is also served.
	return errors.Join(err, server.Shutdown(context.Background()), node.Leave(context.Background()))
}

func hello(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }
