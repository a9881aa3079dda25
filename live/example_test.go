package live_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/live"
)

// A leader stores a price and publishes it, under its fence. A former leader can do neither.
func ExampleHub_Commit() {
	ctx := context.Background()
	node := startSolo()
	defer node.Leave(ctx)
	hub, err := live.New(node, "shop")
	if err != nil {
		log.Fatal(err)
	}

	setPrice := func(ctx context.Context, leader *group.Member, price string) error {
		txn := kv.Txn().If(kv.IfHeld(leader)).Then(kv.OpSet("price", []byte(price)))
		result, err := hub.Commit(ctx, txn, live.Event{Topics: []string{"prices"}, Name: "price", Data: price})
		if err == nil && !result.Succeeded { // a condition that fails is not an error
			return errors.New("this replica no longer leads")
		}
		return err
	}

	var leader *group.Member
	err = node.Group("pricing").Lead(ctx, 1, func(ctx context.Context) error {
		leader = group.MemberOf(ctx)
		return setPrice(ctx, leader, "7.50")
	})
	fmt.Println("while it leads:", err)
	fmt.Println("afterwards:", setPrice(ctx, leader, "8.00"))
	// Output:
	// while it leads: <nil>
	// afterwards: this replica no longer leads
}

// startSolo starts a cluster of one node.
func startSolo() *kith.Node {
	node, err := kith.Start(context.Background(), kith.Config{Name: "solo", Standalone: true, PeersPath: "none.json"})
	if err != nil {
		log.Fatal(err)
	}
	return node
}
