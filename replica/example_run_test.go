package replica_test

import (
	"context"
	"fmt"
	"log"
	"net/http"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

// alone is a cluster of one that ignores this machine's peers files. With the zero Config, a replica
// finds /etc/peers.json or $PEERS_SYNC_URL.
var alone = replica.Config{Node: kith.Config{Standalone: true, PeersPath: "missing.json"}}

// Every replica asks to lead, and the function runs on one of them at a time.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := replica.Run(ctx, alone, func(_ context.Context, r *replica.Replica) error {
		defer fmt.Println("the node has left") // close your database here

		r.Lead(r.Node().Group("scheduler"), 1, func(ctx context.Context) error {
			fmt.Println("leading")
			stop() // a real program runs until SIGTERM

			<-ctx.Done()
			fmt.Println("handing over")
			return nil
		})
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// leading
	// handing over
	// the node has left
}

// The stop waits for running requests, so a handler can use the node until it returns.
func ExampleReplica_Serve() {
	var cfg replica.Config
	cfg.API.HealthAddr = ":2034" // /readyz, for the load balancer

	err := replica.Run(context.Background(), cfg, func(_ context.Context, r *replica.Replica) error {
		mux := http.NewServeMux()
		mux.HandleFunc("POST /visits", func(w http.ResponseWriter, req *http.Request) {
			visits, err := r.Node().KV().Add(req.Context(), "visits", 1)
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			fmt.Fprintln(w, visits.Sum)
		})

		r.Serve(&http.Server{Addr: ":8080", Handler: mux})
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
}

// Each key below feeds/ gets one call, on one replica.
func ExampleEach() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := replica.Run(ctx, alone, func(ctx context.Context, r *replica.Replica) error {
		feeds := kv.Typed[string](r.Node().KV(), "feeds/", nil)
		if _, err := feeds.Set(ctx, "go", "https://go.dev/blog"); err != nil {
			return err
		}

		replica.Each(r, "pollers", feeds, func(ctx context.Context, name, url string) error {
			fmt.Println("polling", name, "at", url)
			stop() // a real program runs until SIGTERM

			<-ctx.Done() // the key has changed or moved, or the replica stops
			return nil
		})
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: polling go at https://go.dev/blog
}
