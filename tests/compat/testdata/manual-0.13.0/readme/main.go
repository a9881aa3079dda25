package main

import (
	"context"
	"flag"
	"log"
	"log/slog"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/replica"
)

func main() {
	flag.Parse()
	cfg := replica.Config{Node: kith.Config{Name: flag.Arg(0), Logger: slog.Default()}}
	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, r *replica.Replica) error {
	r.Lead(r.Node().Group("service"), 1, func(ctx context.Context) error {
		log.Printf("%s is the leader", r.Node().Name())
		<-ctx.Done() // do the leader's work here, until ctx ends
		return nil
	})
	return r.Wait() // until SIGTERM or a failure
}
