package growth

import (
	"io"
	"sync"
	"time"

	"github.com/kith-go/kith/kv"
)

var keys = []operation{
	{
		name:  "keys: `Set` n keys",
		usual: 100,
		run: func(r *trial) {
			r.each(func(i int) { r.ok(r.node.KV().Set(r.ctx, name(i), value)) })
		},
	},
	{
		name:  "keys: `Set` a value of n KiB",
		usual: 10,
		run: func(r *trial) {
			large := make([]byte, r.n<<10)
			r.measure(r.n, func() { r.ok(r.node.KV().Set(r.ctx, "large", large)) })
		},
	},
	{
		name:  "keys: `Get` n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.each(func(i int) { r.ok(r.node.KV().Get(r.ctx, name(i))) })
		},
	},
	{
		name:  "keys: `Delete` n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.each(func(i int) { r.ok(r.node.KV().Delete(r.ctx, name(i))) })
		},
	},
	{
		name:  "keys: `DeletePrefix` of n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.measure(r.n, r.deleteAll)
		},
	},
	{
		name:  "keys: n keys expire",
		usual: 100,
		run: func(r *trial) {
			r.fill(kv.TTL(time.Second))
			r.measure(r.n, func() { time.Sleep(2 * time.Second) })
		},
	},
	{
		name:  "keys: n callers `Update` one key",
		usual: 4,
		run: func(r *trial) {
			replace := func([]byte) ([]byte, error) { return value, nil }
			r.measure(r.n, func() {
				var wg sync.WaitGroup
				for range r.n {
					wg.Go(func() { r.ok(r.node.KV().Update(r.ctx, "counter", replace)) })
				}
				wg.Wait()
			})
		},
	},
	{
		name:  "keys: `Fire` n events",
		usual: 100,
		run: func(r *trial) {
			r.each(func(i int) { r.ok(r.node.Event(name(i)).Fire(r.ctx)) })
		},
	},
	{
		name:  "keys: `Backup` of n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.measure(r.n, func() { r.check(r.node.Backup(r.ctx, io.Discard)) })
		},
	},
	{
		name:  "transactions: n conditions and writes",
		usual: 10,
		run: func(r *trial) {
			limits, err := r.node.Limits(r.ctx)
			r.check(err)
			limits.TxnOps = 4096
			r.check(r.node.SetLimits(r.ctx, limits))

			r.measure(r.n, func() {
				txn := kv.Txn()
				for i := range r.n {
					txn = txn.If(kv.IfAbsent().Of(name(i))).Then(kv.OpSet(name(i), value))
				}
				r.ok(r.node.KV().Commit(r.ctx, txn))
			})
		},
	},
	{
		name:  "transactions: one `IfUnchanged`, n changes later",
		usual: 100,
		cause: "The condition reads the changes since its revision. `history_events` limits their number.",
		run: func(r *trial) {
			since, err := r.node.KV().Set(r.ctx, "quiet/key", value)
			r.check(err)
			r.fill()
			r.probe(func(int) { r.ok(r.node.KV().Set(r.ctx, "key", value, kv.IfUnchanged("quiet/", since))) })
		},
	},
	{
		name:  "lists: `All` of n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.measure(r.n, func() {
				for _, err := range r.node.KV().All(r.ctx, prefix) {
					r.check(err)
				}
			})
		},
	},
	{
		name:  "lists: one page among n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.probe(func(int) { r.ok(r.node.KV().List(r.ctx, prefix, kv.After(name(r.n/2)), kv.Limit(10))) })
		},
	},
	{
		name:  "lists: one `Delimiter` above n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.probe(func(int) { r.ok(r.node.KV().List(r.ctx, "", kv.Delimiter("-"))) })
		},
	},
	{
		name:  "lists: one `Snapshot` and write among n keys",
		usual: 100,
		run: func(r *trial) {
			r.fill()
			r.probe(func(i int) {
				r.ok(r.node.KV().Snapshot(r.ctx))
				r.ok(r.node.KV().Set(r.ctx, name(i), value))
			})
		},
	},
}

// fill writes n keys.
func (r *trial) fill(options ...kv.SetOption) {
	r.concurrently(r.n, func(i int) { r.ok(r.node.KV().Set(r.ctx, name(i), value, options...)) })
}

// deleteAll deletes them in one revision.
func (r *trial) deleteAll() {
	_, _, err := r.node.KV().DeletePrefix(r.ctx, prefix)
	r.check(err)
}
