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
	"github.com/kith-go/kith/shard"
)

//go:embed index.html
var page []byte

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	addr := flag.String("http", "localhost:8080", "address of the service")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: *name})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.Background())

	set := node.Shards("chat", 16)
	owners := forward.Owner(node, set, func(r *http.Request) string { return r.PathValue("room") })
	http.Handle("/rooms/{room}/", owners)
	http.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { w.Write(page) })

	server := &http.Server{Addr: *addr}
	go func() {
		log.Print(server.ListenAndServe())
		stop() // log.Fatal would skip Leave
	}()
	go func() { // Leave ends Run; the signal does not
		defer stop()
		err := set.Run(context.Background(), func(ctx context.Context, s *shard.Shard) error {
			router, err := openRooms(ctx, node, s)
			if err != nil {
				return err // another replica takes the shard
			}
			return owners.Serve(ctx, router)
		})
		if err != nil {
			log.Print(err)
		}
	}()
	<-ctx.Done()

	// Short requests finish first. The deferred Leave ends the event streams.
	draining, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	server.Shutdown(draining)
}
