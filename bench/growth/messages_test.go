package growth

import (
	"context"

	"github.com/kith-go/kith/transport"
)

var messages = []operation{
	{
		name:  "handlers: one `Handle` and `Unhandle` beside n",
		usual: 30,
		cause: "The node samples its load at intervals, and copies the statistics of each subject for that.",
		run: func(r *trial) {
			r.handleAll()
			r.probe(func(int) {
				r.check(r.other.Handle("extra", echo))
				settle()
				r.other.Unhandle("extra")
				settle()
			})
		},
	},
	{
		name:  "requests: `Call` n subjects",
		usual: 30,
		run: func(r *trial) {
			r.handleAll()
			r.each(func(i int) { r.ok(r.node.Call(r.ctx, name(i), value)) })
		},
	},
	{
		name:  "requests: n at once",
		usual: 10,
		run: func(r *trial) {
			r.check(r.other.Handle("echo", echo))
			r.measure(r.n, func() {
				for range r.n {
					r.background.Go(func() { r.ok(r.node.Request(r.ctx, r.other.Name(), "echo", value)) })
				}
				r.background.Wait()
			})
		},
	},
	{
		name:  "requests: a body of n KiB",
		usual: 10,
		run: func(r *trial) {
			r.check(r.other.Handle("echo", echo))
			body := make([]byte, r.n<<10)
			r.measure(r.n, func() { r.ok(r.node.Request(r.ctx, r.other.Name(), "echo", body)) })
		},
	},
	{
		name:  "requests: `Send` n messages",
		usual: 10,
		run: func(r *trial) {
			r.check(r.other.Handle("echo", echo))
			r.each(func(int) { r.check(r.node.Send(r.ctx, r.other.Name(), "echo", value)) })
		},
	},
	{
		name:  "topics: one `Subscribe` and `Close` beside n",
		usual: 10,
		run: func(r *trial) {
			r.subscribeAll(name)
			r.probe(func(int) {
				r.subscribe("extra").Close()
				settle()
			})
		},
	},
	{
		name:  "topics: `Publish` to n topics",
		usual: 10,
		run: func(r *trial) {
			r.subscribeAll(name)
			r.each(func(i int) { r.ok(r.node.Publish(r.ctx, name(i), value)) })
		},
	},
	{
		name:  "topics: `Publish` reaches n subscribers",
		usual: 10,
		run: func(r *trial) {
			r.subscribeAll(firstName)
			r.measure(r.n, func() { r.ok(r.node.Publish(r.ctx, name(0), value)) })
		},
	},
}

func echo(_ context.Context, m transport.Message) (transport.Message, error) {
	return transport.Message{Body: m.Body}, nil
}

// handleAll gives the other node n subjects.
func (r *trial) handleAll() {
	for i := range r.n {
		r.check(r.other.Handle(name(i), echo))
	}
	settle()
	r.ok(r.node.Call(r.ctx, name(r.n-1), value))
}

func (r *trial) subscribe(topic string) *transport.Subscription {
	subscription, err := r.other.Subscribe(topic)
	r.check(err)
	r.check(subscription.Ready(r.ctx))
	return subscription
}

// subscribeAll gives the other node n subscriptions.
func (r *trial) subscribeAll(topic func(i int) string) {
	r.concurrently(r.n, func(i int) { r.subscribe(topic(i)) })
}
