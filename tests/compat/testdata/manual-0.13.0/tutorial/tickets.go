package main

import (
	"context"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

// tickets returns the set of shards. All replicas must use the same name and count.
func tickets(node *kith.Node) *shard.Set { return node.Shards("tickets", 12) }

// counters is the state of a shard: the last number of each of its customers.
type counters map[string]int

// next applies an event, here the name of a customer, and returns its result.
func (c *counters) next(customer string) int {
	(*c)[customer]++
	return (*c)[customer]
}

// work serves this replica's share of the shards until ctx ends or the node leaves.
func work(ctx context.Context, node *kith.Node) error {
	return tickets(node).Run(ctx, func(ctx context.Context, s *shard.Shard) error {
		machine, err := shard.OpenMachine(ctx, s, (*counters).next) // loads the state
		if err != nil {
			return err // another replica takes the shard
		}
		return machine.Serve(nil)
	})
}

// take gets the next number from the owner. The customer is both the key and the event.
func take(ctx context.Context, node *kith.Node, customer string) (int, error) {
	return shard.Do[int](ctx, tickets(node), customer, customer)
}
