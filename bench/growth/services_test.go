package growth

import (
	"sync/atomic"

	"github.com/kith-go/kith/service"
)

var services = []operation{
	{
		name:  "services: `Register` n instances",
		usual: 10,
		run: func(r *trial) {
			r.each(func(i int) { r.register("api", i) })
		},
	},
	{
		name:  "services: `Get` lists n instances",
		usual: 10,
		run: func(r *trial) {
			r.concurrently(r.n, func(i int) { r.register("api", i) })
			r.measure(r.n, func() { r.ok(r.node.Services().Get(r.ctx, "api")) })
		},
	},
	{
		name:  "services: `List` n services",
		usual: 10,
		run: func(r *trial) {
			r.concurrently(r.n, func(i int) { r.register(name(i), i) })
			r.measure(r.n, func() { r.ok(r.node.Services().List(r.ctx)) })
		},
	},
	{
		name:  "services: `Watch` sees one come and go among n",
		usual: 10,
		run: func(r *trial) {
			r.concurrently(r.n, func(i int) { r.register("api", i) })
			r.watchService("api")
			r.probe(func(int) { r.check(r.register("api", r.n).Close()) })
		},
	},
	{
		name:  "services: `Watch` sees n register one after the other",
		usual: 10,
		run: func(r *trial) {
			seen := r.watchService("api")
			r.measure(r.n, func() {
				for i := range r.n {
					r.register("api", i)
				}
				r.await(seen, r.n)
			})
		},
	},
}

// watchService watches a service until the trial ends, and returns the number of instances in its latest view.
func (r *trial) watchService(name string) *atomic.Int64 {
	seen := new(atomic.Int64)
	r.background.Go(func() {
		for view, err := range r.node.Services().Watch(r.ctx, name) {
			r.check(err)
			seen.Store(int64(len(view.Instances)))
		}
	})
	return seen
}

// register adds an instance to a service. It ends with the node.
func (r *trial) register(to string, i int) *service.Registration {
	registration, err := r.node.Services().Register(r.ctx, to, service.Config{Address: name(i) + ".test:80"})
	r.check(err)
	return registration
}
