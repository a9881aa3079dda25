// Command chat is a chat server whose rooms are spread over its replicas. Start three:
//
//	export PEERS_PATH=testdata/peers/loopback.json
//	go run ./examples/chat -name alpha -http localhost:8080 &
//	go run ./examples/chat -name bravo -http localhost:8081 &
//	go run ./examples/chat -name charlie -http localhost:8082 &
//
// Open two of them in a browser, and kill the replica that the page names. Any replica takes any
// request, and package forward runs it on the owner of its room. There is no login.
package main

import (
	"context"
	_ "embed"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/shard"
)

//go:embed index.html
var page []byte

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	addr := flag.String("http", "localhost:8080", "address of the service")
	health := flag.String("health", "", "address of /readyz, for a load balancer; see docs/balancers.md")
	flag.Parse()

	if err := run(*name, *addr, *health); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run serves until a signal arrives or something fails.
func run(name, addr, health string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	api, err := httpapi.Start(ctx, node, httpapi.Config{HealthAddr: health})
	if err != nil {
		return err
	}
	defer api.Close()

	set := node.Shards("chat", 16)
	owners := forward.Owner(node, set, func(r *http.Request) string { return r.PathValue("room") })
	http.Handle("/rooms/{room}/", owners)
	http.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { w.Write(page) })

	server := &http.Server{Addr: addr}
	failed := make(chan error, 2)
	go func() { failed <- server.ListenAndServe() }()
	go func() { // Leave ends Run; the signal does not
		failed <- set.Run(context.Background(), func(ctx context.Context, s *shard.Shard) error {
			router, err := openRooms(ctx, node, s)
			if err != nil {
				return err // another replica takes the shard
			}
			return owners.Serve(ctx, router)
		})
	}()
	select {
	case <-ctx.Done():
	case err := <-failed:
		return err
	}

	// A load balancer must see /readyz fail before the port closes.
	err = api.Drain()
	if health != "" {
		time.Sleep(8 * time.Second)
	}

	// Short requests finish first. The deferred Leave ends the event streams.
	draining, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	server.Shutdown(draining)
	return err
}
