// Command replica joins the cluster that peers.json describes, and prints its members and how they
// change. To try one replica alone, set KITH_STANDALONE=1.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/replica"
)

func main() {
	var cfg replica.Config
	flag.StringVar(&cfg.Node.Name, "name", "", "name of this replica in peers.json; default: the only peer on this host")
	flag.Parse()

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(_ context.Context, r *replica.Replica) error {
	r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
		printing, cancel := context.WithCancel(ctx)
		go func() { <-stop; cancel() }() // with r.Go, the replica would also print its own departure
		return printMembers(printing, r.Node())
	})
	return r.Wait()
}

// printMembers prints the members after each change, until ctx or the node ends.
func printMembers(ctx context.Context, node *kith.Node) error {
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
