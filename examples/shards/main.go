// Command shards counts visits by key, in memory, spread over all replicas. Ask any replica:
//
//	curl -X POST localhost:8080/acme
//
// A replica that is stopped saves its counts and hands them over. One that is killed loses the
// visits since it got its shards.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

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

	visits := node.Shards("visits", 64)
	http.HandleFunc("POST /{key}", func(w http.ResponseWriter, r *http.Request) {
		reply, err := visits.Call(r.Context(), r.PathValue("key"), nil)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "%s on %s\n", reply.Body, reply.Peer)
	})
	go func() { log.Fatal(http.ListenAndServe(*addr, nil)) }()

	saved := kv.Typed[map[string]int](node.KV(), "visits/", nil)
	err = visits.Run(ctx, func(ctx context.Context, s *shard.Shard) error { return count(ctx, s, saved) })
	if err != nil {
		log.Print(err)
	}
}

// count runs for each shard that this replica owns.
func count(ctx context.Context, s *shard.Shard, saved *kv.View[map[string]int]) error {
	last, err := saved.Get(ctx, strconv.Itoa(s.Index()))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err // another replica takes the shard
	}
	counts := make(map[string]int)
	maps.Copy(counts, last.Value)

	var mu sync.Mutex
	s.Handle(func(_ context.Context, r transport.Message) (transport.Message, error) {
		mu.Lock()
		defer mu.Unlock()
		counts[r.Subject]++ // the subject is the key
		return transport.Message{Body: fmt.Append(nil, counts[r.Subject])}, nil
	})

	<-s.Draining()
	if ctx.Err() != nil {
		return nil // the shard is lost
	}
	_, err = saved.Set(ctx, strconv.Itoa(s.Index()), counts, kv.IfHeld(s))
	return err
}
