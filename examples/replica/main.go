// Command replica joins the cluster that peers.json describes, and prints its members and how they
// change. Without a peers.json it is a cluster of one.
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
)

func main() {
	name := flag.String("name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.Parse()

	if err := run(*name); err != nil {
		log.Fatal(err) // only here, because it skips deferred calls
	}
}

// run prints the members until a signal arrives or the node ends.
func run(name string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	node, err := kith.Start(ctx, kith.Config{Name: name})
	if err != nil {
		return err
	}
	defer node.Leave(context.Background())

	for view, err := range node.WatchMembers(ctx) {
		if err != nil {
			return err // for example, another node has the same name
		}
		for _, change := range view.Changes {
			fmt.Println(change.Member.Name, change.Kind) // bravo joined, bravo failed …
		}
		fmt.Println("now:", view) // alpha alive, bravo failed, charlie alive
	}
	return nil
}
