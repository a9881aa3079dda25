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
	"flag"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/kith-go/kith/ratelimit"
	"github.com/kith-go/kith/replica"
)

func main() {
	var cfg replica.Config
	var limit ratelimit.Limit
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in the peers file")
	flag.IntVar(&limit.Calls, "requests", 10, "requests of one client in a window")
	flag.IntVar(&limit.Clients, "clients", 100_000, "new clients in a window")
	flag.DurationVar(&limit.Per, "window", time.Minute, "length of a window")
	flag.BoolVar(&limit.LocalFallback, "fail-open", false, "count in this replica if the cluster cannot")
	listen := flag.String("listen", "localhost:8080", "serve at this address")
	flag.Parse()
	if limit.Calls < 1 || limit.Clients < 1 || limit.Per <= 0 {
		log.Fatal("-requests, -clients and -window must be positive")
	}

	err := replica.Run(context.Background(), cfg, func(ctx context.Context, r *replica.Replica) error {
		return run(ctx, r, limit, *listen)
	})
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, r *replica.Replica, limit ratelimit.Limit, listen string) error {
	limiter, err := ratelimit.New(r.Node(), "hello", limit)
	if err != nil {
		return err
	}

	// Behind load balancers, pass their networks to ByAddress.
	handler := limiter.Middleware(ratelimit.ByAddress())(http.HandlerFunc(hello))

	// The port opens when this replica can count.
	if err := r.Node().Ready(ctx); err != nil {
		return err
	}
	r.Serve(&http.Server{Addr: listen, Handler: handler, ReadTimeout: 5 * time.Second})
	return r.Wait()
}

func hello(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }
