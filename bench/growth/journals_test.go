package growth

import (
	"context"
	"sync/atomic"

	"github.com/kith-go/kith/shard"
)

var journals = []operation{
	{
		name:  "journals: n events with request IDs enlarge a state",
		usual: 100,
		run: func(r *trial) {
			r.runJournals(1)
			r.measure(r.n, func() { r.addNames(1) })
		},
	},
	{
		name:  "journals: open n, and write to them",
		usual: 10,
		run: func(r *trial) {
			r.measure(r.n, func() {
				r.runJournals(r.n)
				r.addNames(r.n)
			})
		},
	},
	{
		name:  "journals: save and load a state of n",
		usual: 100,
		run: func(r *trial) {
			stop := r.runJournals(1)
			r.addNames(1)
			r.measure(r.n, func() {
				stop()
				r.runJournals(1)
			})
		},
	},
}

// names is the state of a journal.
type names struct{ All []string }

func (s *names) add(name string) int {
	s.All = append(s.All, name)
	return len(s.All)
}

// addNames sends n events to a set with count journals.
func (r *trial) addNames(count int) {
	set := r.node.Shards("journals", count)
	r.concurrently(r.n, func(i int) { r.ok(shard.Do[int](r.ctx, set, name(i), name(i), shard.RequestID(name(i)))) })
}

// runJournals starts a worker, and waits until it has loaded its journals. stop waits for its drain.
func (r *trial) runJournals(count int) (stop func()) {
	var loaded atomic.Int64
	serve := func(ctx context.Context, s *shard.Shard) error {
		machine, err := shard.OpenMachine(ctx, s, (*names).add)
		if err != nil {
			return err
		}
		loaded.Add(1)
		return machine.Serve(nil)
	}

	ctx, cancel := context.WithCancel(r.ctx)
	set := r.node.Shards("journals", count)
	r.background.Go(func() { r.check(set.Run(ctx, serve)) })
	r.await(&loaded, count)

	return func() {
		cancel()
		r.background.Wait()
	}
}
