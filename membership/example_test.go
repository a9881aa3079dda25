package membership_test

import (
	"context"
	"fmt"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/membership"
)

// startAlone returns a cluster of one that ignores this machine's peers files. A program calls
// kith.Start with its own configuration.
func startAlone(ctx context.Context) *kith.Node {
	node, err := kith.Start(ctx, kith.Config{
		Tags:       map[string]string{"role": "cache"},
		Standalone: true,
		PeersPath:  "missing.json",
	})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// Members returns the nodes that gossip knows at this moment.
func Example() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	for _, m := range node.Members() {
		if m.Status == membership.StatusAlive {
			fmt.Println("a live node has the role", m.Tags["role"])
		}
	}
	// Output: a live node has the role cache
}

// A watch yields the present members, and then a view whenever a node joins, leaves or fails.
func ExampleView() {
	ctx := context.Background()
	node := startAlone(ctx)
	defer node.Close()

	for view, err := range node.WatchMembers(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		for _, change := range view.Changes { // the first view has none
			fmt.Println(change.Member.Name, change.Kind)
		}

		if m, ok := view.Find(node.Name()); ok && m.Status == membership.StatusAlive {
			fmt.Println("this node is", m.Status)
			break
		}
	}
	// Output: this node is alive
}
