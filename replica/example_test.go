package replica_test

import (
	"context"
	"fmt"
	"log"

	"github.com/kith-go/kith/replica"
)

// queue stands for the client of a queue outside the cluster.
type queue interface {
	// Fetch blocks until there is an item, or ctx ends.
	Fetch(ctx context.Context) (item string, err error)
	Acknowledge(ctx context.Context, item string) error
}

// A consumer fetches with a context that the stop ends, and works with one that outlasts the node.
func ExampleReplica_Accept() {
	var orders queue // connect to yours

	err := replica.Run(context.Background(), replica.Config{}, func(_ context.Context, r *replica.Replica) error {
		r.Accept(func(ctx context.Context, stop <-chan struct{}) error {
			fetching, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() { <-stop; cancel() }()

			// Take no item before the cluster can store it.
			if err := r.Node().Ready(fetching); err != nil {
				return err
			}
			for {
				item, err := orders.Fetch(fetching)
				if err != nil {
					return err // during the stop, context.Canceled is no failure
				}

				if _, err := r.Node().KV().Set(ctx, "orders/"+item, nil); err != nil {
					return fmt.Errorf("storing %s: %w", item, err)
				}
				if err := orders.Acknowledge(ctx, item); err != nil {
					return err
				}
			}
		})
		return r.Wait()
	})
	if err != nil {
		log.Fatal(err)
	}
}
