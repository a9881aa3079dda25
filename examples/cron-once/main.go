// Command cron-once calls a function at fixed times. Every replica has the function and the schedule, and each call is made
// once: the other replicas take over when one is killed, also at the full minute.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/transport"
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	schedule := flag.String("schedule", "* * * * *", "when to write the report, as in a crontab")
	flag.Parse()

	if err := run(*name, *schedule); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run keeps the schedule until a signal arrives or the node ends.
func run(name, schedule string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())
	report := func(_ context.Context, m transport.Message) (transport.Message, error) {
		fmt.Printf("%s: report by %s\n", m.Header[cron.FireTime], node.Name())
		return transport.Message{}, nil
	}
	if err := node.Handle("report", report); err != nil {
		return err
	}

	// Leave ends the schedule, after a running report. The signal would cancel that report.
	if _, err := cron.Add(context.Background(), node, schedule, "report", nil); err != nil {
		return err
	}

	select {
	case <-ctx.Done():
		return nil
	case <-node.Context().Done():
		return context.Cause(node.Context())
	}
}
