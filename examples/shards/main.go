// Command shards counts visits by key, spread over all replicas. Ask any replica:
//
//	curl -X POST localhost:8080/acme    # counts a visit
//	curl localhost:8080/acme            # only reads the count
//
// The counts of each shard are in its journal. No visit that was answered is lost, also when
// replicas are killed.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kith-go/kith"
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
	forward := func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()

		reply, err := visits.Call(ctx, r.PathValue("key"), []byte(r.Method))
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "%s on %s\n", reply.Body, reply.Peer)
	}
	http.HandleFunc("GET /{key}", forward)
	http.HandleFunc("POST /{key}", forward)
	go func() { log.Fatal(http.ListenAndServe(*addr, nil)) }()

	if err := visits.Run(ctx, count); err != nil {
		log.Print(err)
	}
}

// counts is the state of a shard: the visits of each of its keys.
type counts map[string]int

// visit is the event that changes it.
type visit struct{ Key string }

// count runs for each shard that this replica owns.
func count(ctx context.Context, s *shard.Shard) error {
	journal, err := shard.OpenJournal(ctx, s, func(state *counts, v visit) { (*state)[v.Key]++ })
	if err != nil {
		return err // another replica takes the shard
	}

	s.Handle(func(ctx context.Context, r transport.Message) (reply transport.Message, _ error) {
		key := r.Subject
		if string(r.Body) == http.MethodPost {
			if err := journal.Append(ctx, visit{Key: key}); err != nil {
				return reply, err
			}
		}

		journal.Read(func(state *counts) { reply.Body = fmt.Append(nil, (*state)[key]) })
		return reply, nil
	})

	<-s.Draining()
	return nil // there is nothing to save
}
