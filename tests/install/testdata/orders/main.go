// Command orders has a primary and a standby. The primary stores each order as a typed key, and
// counts it in a journal. It prints the times at which it is the primary.
//
// This file also builds with the previous release.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const pause = 50 * time.Millisecond

type order struct{ ID, TakenBy string }

// addJobs is replaced if the program is built with jobs.go.
var addJobs = func(*replica.Replica) {}

func main() {
	cfg := replica.Config{Node: kith.Config{Dir: "/var/lib/shop", Logger: slog.Default()}}
	cfg.API.HealthAddr = ":2034"

	if err := replica.Run(context.Background(), cfg, run); err != nil {
		log.Fatal(err)
	}
}

func run(_ context.Context, r *replica.Replica) error {
	node := r.Node()
	ledger := node.Shards("ledger", 2)
	r.Go(func(ctx context.Context) error { return ledger.Run(ctx, keepJournal) })

	r.Lead(node.Group("shop", group.ByPID(2), group.Preempt(3*time.Second)), 2, func(ctx context.Context) error {
		if group.MemberOf(ctx).Wait(ctx, 1) != nil {
			return nil
		}
		return primary(ctx, node, ledger)
	})

	if err := node.Handle("audit", audit(node)); err != nil {
		return err
	}
	addJobs(r)
	return r.Wait()
}

// keepJournal counts how often the journal has applied each order.
func keepJournal(ctx context.Context, s *shard.Shard) error {
	machine, err := shard.OpenMachine(ctx, s, func(counts *map[string]int, id string) int {
		(*counts)[id]++
		return (*counts)[id]
	})
	if err != nil {
		return err
	}
	return machine.Serve(nil)
}

// audit replies with the IDs that the stored orders hold.
func audit(node *kith.Node) transport.Handler {
	return func(ctx context.Context, _ transport.Message) (reply transport.Message, _ error) {
		for item, err := range ordersOf(node).All(ctx) {
			if err != nil {
				return reply, err
			}
			reply.Body = fmt.Appendln(reply.Body, item.Value.ID)
		}
		return reply, nil
	}
}

func ordersOf(node *kith.Node) *kv.View[order] { return kv.Typed[order](node.KV(), "orders/", nil) }

// primary takes orders, which are safe to repeat.
func primary(ctx context.Context, node *kith.Node, ledger *shard.Set) error {
	stillPrimary := kv.IfHeld(group.MemberOf(ctx).First(1))

	err := node.Handle("order", func(ctx context.Context, m transport.Message) (transport.Message, error) {
		id := string(m.Body)
		if _, err := ordersOf(node).Set(ctx, id, order{id, node.Name()}, stillPrimary); err != nil {
			return transport.Message{}, err
		}

		_, err := shard.Do[int](ctx, ledger, id, id, shard.RequestID(id))
		return transport.Message{Body: []byte(node.Name())}, err
	})
	if err != nil {
		return err
	}
	defer node.Unhandle("order")

	began := time.Now()
	report := func() { fmt.Println("primary:", node.Name(), began.UnixNano(), time.Now().UnixNano()) }
	for ; ctx.Err() == nil; time.Sleep(pause) {
		report()
	}

	// Each change of the primary is orderly, so the next one must also wait for this clean-up.
	time.Sleep(4 * pause)
	report()
	return nil
}
