package growth

import (
	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

var locks = []operation{
	{
		name:  "locks: `Acquire` and `Release` n locks",
		usual: 100,
		run: func(r *trial) {
			r.measure(r.n, func() {
				r.release(r.hold(func(i int) (*lock.Held, error) { return r.node.Lock(name(i)).Acquire(r.ctx) }))
			})
		},
	},
	{
		name:  "locks: n waiters take turns",
		usual: 30,
		run: func(r *trial) {
			r.measure(r.n, func() {
				r.check(r.contend().Release(r.ctx))
				r.background.Wait()
			})
		},
	},
	{
		name:  "locks: one `Owners` beside n waiters",
		usual: 30,
		run: func(r *trial) {
			first := r.contend()
			r.probe(func(int) { r.ok(r.node.Lock("lock").Owners(r.ctx)) })
			r.check(first.Release(r.ctx))
			r.background.Wait()
		},
	},
	{
		name:  "locks: one `Status` beside n locks",
		usual: 100,
		run: func(r *trial) {
			r.hold(func(i int) (*lock.Held, error) { return r.node.Lock(name(i)).Acquire(r.ctx) })
			r.probe(func(int) { r.node.Status() })
		},
	},
	{
		name:  "semaphores: n holders `Acquire`",
		usual: 100,
		run: func(r *trial) {
			r.measure(r.n, func() { r.holdSemaphore() })
		},
	},
	{
		name:  "semaphores: n holders `TryAcquire`",
		usual: 100,
		run: func(r *trial) {
			r.each(func(int) { r.ok(r.semaphore(r.node).TryAcquire(r.ctx)) })
		},
	},
	{
		name:  "semaphores: n holders `Release`",
		usual: 100,
		run: func(r *trial) {
			held := r.holdSemaphore()
			r.measure(r.n, func() { r.release(held) })
		},
	},
	{
		name:  "semaphores: n holders write with `IfHeld`",
		usual: 100,
		run: func(r *trial) {
			held := r.holdSemaphore()
			r.each(func(i int) { r.ok(r.node.KV().Set(r.ctx, "key", value, kv.IfHeld(held[i]))) })
		},
	},
	{
		name:  "semaphores: one holder on another node beside n",
		usual: 100,
		run: func(r *trial) {
			r.holdSemaphore()
			r.probe(func(int) {
				held, err := r.semaphore(r.other).Acquire(r.ctx)
				r.check(err)
				r.check(held.Release(r.ctx))
			})
		},
	},
}

// semaphore returns one with room for n holders and one more.
func (r *trial) semaphore(node *kith.Node) *lock.Lock {
	return node.Lock("semaphore", lock.Limit(r.n+1))
}

func (r *trial) holdSemaphore() []*lock.Held {
	return r.hold(func(int) (*lock.Held, error) { return r.semaphore(r.node).Acquire(r.ctx) })
}

// hold returns the results of n calls of acquire.
func (r *trial) hold(acquire func(i int) (*lock.Held, error)) []*lock.Held {
	held := make([]*lock.Held, r.n)
	r.concurrently(r.n, func(i int) {
		var err error
		held[i], err = acquire(i)
		r.check(err)
	})
	return held
}

func (r *trial) release(held []*lock.Held) {
	r.concurrently(len(held), func(i int) { r.check(held[i].Release(r.ctx)) })
}

// contend acquires a lock, and starts n waiters that release it as soon as they get it.
func (r *trial) contend() *lock.Held {
	l := r.node.Lock("lock")
	first, err := l.Acquire(r.ctx)
	r.check(err)

	for range r.n {
		r.background.Go(func() {
			held, err := l.Acquire(r.ctx)
			r.check(err)
			r.check(held.Release(r.ctx))
		})
	}
	settle()
	return first
}
