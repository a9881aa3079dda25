package growth

import (
	"context"
	"sync/atomic"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/shard"
)

var shards = []operation{
	{
		name:  "shards: start n sets of 4",
		usual: 10,
		run: func(r *trial) {
			r.measure(r.n, func() { r.runSets() })
		},
	},
	{
		name:  "shards: stop n sets of 4",
		usual: 10,
		run: func(r *trial) {
			r.measure(r.n, r.runSets())
		},
	},
	{
		name:  "shards: one `CheckLimits` beside n sets",
		usual: 10,
		cause: "It adds up one cached number for each set, as does the start of a set. " +
			"Once the sets take about half of their quota, it reads their locks, too.",
		run: func(r *trial) {
			r.runSets()
			set := r.node.Shards("new", 4)
			r.check(set.CheckLimits())
			r.probe(func(int) { r.check(set.CheckLimits()) })
		},
	},
	{
		name:  "shards: start a set of n",
		usual: 32,
		run: func(r *trial) {
			r.measure(r.n, func() { r.runSet(r.node, r.n) })
		},
	},
	{
		name:  "shards: a second worker takes half of n",
		usual: 32,
		run: func(r *trial) {
			r.runSet(r.node, r.n)
			r.measure(r.n, func() { r.runSet(r.other, r.n/2) })
		},
	},
	{
		name:  "shards: one `Call` among n",
		usual: 32,
		run: func(r *trial) {
			r.runSet(r.other, r.n)
			set := r.node.Shards("set", r.n)
			r.probe(func(i int) { r.ok(set.Call(r.ctx, name(i), value)) })
		},
	},
	{
		name:  "shards: `Status` of n",
		usual: 32,
		run: func(r *trial) {
			r.runSet(r.node, r.n)
			r.measure(r.n, func() { r.ok(r.node.Shards("set", r.n).Status()) })
		},
	},
}

// work starts a worker that counts the shards that it gets.
func (r *trial) work(ctx context.Context, set *shard.Set, started *atomic.Int64) {
	r.background.Go(func() {
		r.check(set.Run(ctx, func(_ context.Context, s *shard.Shard) error {
			s.Handle(echo)
			started.Add(1)
			return nil
		}))
	})
}

// runSet starts a worker of a set of n shards, and waits until it has its share.
func (r *trial) runSet(node *kith.Node, share int) {
	var started atomic.Int64
	r.work(r.ctx, node.Shards("set", r.n), &started)
	r.await(&started, share)
}

// runSets starts n sets, and waits until their shards run. stop waits for their drain.
func (r *trial) runSets() (stop func()) {
	const count = 4
	ctx, cancel := context.WithCancel(r.ctx)
	var started atomic.Int64
	for i := range r.n {
		r.work(ctx, r.node.Shards(name(i), count), &started)
	}
	r.await(&started, count*r.n)

	return func() {
		cancel()
		r.background.Wait()
	}
}
