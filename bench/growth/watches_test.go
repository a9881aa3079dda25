package growth

import (
	"context"
	"sync/atomic"

	"github.com/kith-go/kith/kv"
)

var watches = []operation{
	{
		name:  "watches: open n on one key",
		usual: 100,
		run: func(r *trial) {
			r.measure(r.n, func() { r.watch(r.n, firstName) })
		},
	},
	{
		name:  "watches: a change reaches n on one key",
		usual: 100,
		run: func(r *trial) {
			r.watch(r.n, firstName)
			r.measure(r.n, func() { r.ok(r.node.KV().Set(r.ctx, name(0), value)) })
		},
	},
	{
		name:  "watches: close n on one key",
		usual: 200,
		run: func(r *trial) {
			r.measure(r.n, r.watch(r.n, firstName))
		},
	},
	{
		name:  "watches: `Set` n keys, each watched",
		usual: 100,
		run: func(r *trial) {
			r.watch(r.n, name)
			r.measure(r.n, func() { r.fill() })
		},
	},
	{
		name:  "watches: `DeletePrefix` of n keys, each watched",
		usual: 50,
		cause: "Each watch looks for its keys among all changes of the revision. " +
			"One watch of the prefix reads them once.",
		run: func(r *trial) {
			r.fill()
			r.watch(r.n, name)
			r.measure(r.n, r.deleteAll)
		},
	},
	{
		name:  "watches: begin with n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.measure(r.n, func() { r.watch(1, func(int) string { return prefix }) })
		},
	},
}

func firstName(int) string { return name(0) }

// watch opens watches, and waits until they have the current state.
func (r *trial) watch(count int, prefixOf func(i int) string) (stop func()) {
	ctx, stop := context.WithCancel(r.ctx)
	var synced atomic.Int64
	for i := range count {
		r.background.Go(func() {
			for change, err := range r.node.KV().Watch(ctx, prefixOf(i), 0) {
				r.check(err)
				if change.Kind == kv.Synced {
					synced.Add(1)
				}
			}
		})
	}

	r.await(&synced, count)
	return stop
}
