// Command cerbas replaces the server of Cerbas: it serves the same functions to the same clients,
// through the Redis server in $KITH_REDIS_URL, by default redis://127.0.0.1:6379/1.
//
//	go run ./examples/cerbas &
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
	"os/signal"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/gateway/redis"
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; without that file, it runs alone")
	flag.Parse()

	if err := run(*name); err != nil {
		log.Fatal(err)
	}
}

// run serves functions until a signal arrives or a client calls halt.
func run(name string) error {
	ctx, halt := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer halt()

	gateway, err := redis.New(redis.Options{
		URL:    cmp.Or(os.Getenv("KITH_REDIS_URL"), "redis://127.0.0.1:6379/1"),
		Logger: slog.Default(),
	})
	if err != nil {
		return err
	}

	node, err := kith.Start(ctx, kith.Config{Name: name, Standalone: true, Problems: gateway.Problems})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	if err := register(node, halt); err != nil {
		return err
	}
	return gateway.Serve(ctx, node) // sends the remaining replies before it returns
}
