package growth

import (
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

var sessions = []operation{
	{
		name:  "sessions: open and `Renew` n",
		usual: 50,
		run: func(r *trial) {
			r.each(func(i int) {
				_, _, err := r.client(i).Renew(r.ctx)
				r.check(err)
			})
		},
	},
	{
		name:  "sessions: `End` n that share a semaphore",
		usual: 50,
		run: func(r *trial) {
			clients := make([]*kith.Client, r.n)
			r.concurrently(r.n, func(i int) {
				clients[i] = r.client(i)
				r.ok(clients[i].Lock("semaphore", lock.Limit(r.n)).Acquire(r.ctx))
			})
			r.each(func(i int) { r.check(clients[r.n-1-i].End(r.ctx)) })
		},
	},
	{
		name:  "sessions: `End` a session with n keys and locks",
		usual: 50,
		run: func(r *trial) {
			client := r.client(0)
			r.concurrently(r.n, func(i int) {
				r.ok(client.KV().Set(r.ctx, name(i), value, kv.Ephemeral()))
				r.ok(client.Lock(name(i)).Acquire(r.ctx))
			})
			r.measure(r.n, func() { r.check(client.End(r.ctx)) })
		},
	},
}

// client returns a client whose session has one key.
func (r *trial) client(i int) *kith.Client {
	client := r.node.Client(name(i), time.Minute)
	r.atEnd(client.Close)
	r.ok(client.KV().Set(r.ctx, name(i), value, kv.Ephemeral()))
	return client
}
