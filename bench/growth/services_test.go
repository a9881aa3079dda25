package growth

import (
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
		cause: "Each view is a sorted list of all instances.",
		run: func(r *trial) {
			r.concurrently(r.n, func(i int) { r.register("api", i) })
			r.background.Go(func() {
				for _, err := range r.node.Services().Watch(r.ctx, "api") {
					r.check(err)
				}
			})
			r.probe(func(int) { r.check(r.register("api", r.n).Close()) })
		},
	},
}

// register adds an instance to a service. It ends with the node.
func (r *trial) register(to string, i int) *service.Registration {
	registration, err := r.node.Services().Register(r.ctx, to, service.Config{Address: name(i) + ".test:80"})
	r.check(err)
	return registration
}
