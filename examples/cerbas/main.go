// Command cerbas replaces the server of Cerbas: it serves the same functions to the same clients,
// through the Redis server in $KITH_REDIS_URL, by default redis://127.0.0.1:6379/1.
//
//	KITH_STANDALONE=1 go run ./examples/cerbas &
//	python3 examples/redis-client/client.py redis://127.0.0.1:6379/1 sum '{"a": 3, "b": 4}'
//	python3 examples/redis-client/client.py redis://127.0.0.1:6379/1 halt '{"delay": 1000}'
//
// The function halt stops the program, as at the end of Cerbas's cerbastest.py.
package main

import (
	"cmp"
	"context"
	"flag"
	"log"
	"log/slog"
	"os"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/gateway/redis"
	"github.com/kith-go/kith/replica"
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json")
	flag.Parse()

	if err := run(*name); err != nil {
		log.Fatal(err)
	}
}

// run serves functions until a signal arrives or a client calls halt.
func run(name string) error {
	ctx, halt := context.WithCancel(context.Background())
	defer halt()

	gateway, err := redis.New(redis.Options{
		URL:    cmp.Or(os.Getenv("KITH_REDIS_URL"), "redis://127.0.0.1:6379/1"),
		Logger: slog.Default(),
	})
	if err != nil {
		return err
	}

	cfg := replica.Config{Node: kith.Config{Name: name, Problems: gateway.Problems}}
	return replica.Run(ctx, cfg, func(_ context.Context, r *replica.Replica) error {
		if err := register(r.Node(), halt); err != nil {
			return err
		}
		r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() { <-stop; cancel() }()
			return gateway.Serve(ctx, r.Node()) // sends the remaining replies before it returns
		})
		return r.Wait()
	})
}
