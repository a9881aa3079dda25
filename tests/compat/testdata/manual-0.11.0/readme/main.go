package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/httpapi"
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: flag.Arg(0), Logger: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Leave(context.Background())

	api, err := httpapi.Start(ctx, node, httpapi.Config{}) // for kith status, doctor, backup and ui
	if err != nil {
		log.Fatal(err)
	}
	defer api.Close()

	go func() { // Leave ends Lead, once running requests have finished
		err := node.Group("service").Lead(context.Background(), 1, func(ctx context.Context) error {
			log.Printf("%s is the leader", node.Name())
			<-ctx.Done() // do the leader's work here, until ctx ends
			return nil
		})
		if ctx.Err() == nil {
			log.Fatal(err)
		}
	}()
	<-ctx.Done()
}
