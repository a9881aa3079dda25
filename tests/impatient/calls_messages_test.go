package impatient

import (
	"context"
	"io"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/transport"
)

var messageCalls = []call{
	{"Node.Request", func(c *caller) error { return c.request(c.peer(), "echo", c.body()) }},
	{"Node.Request, large", func(c *caller) error { return c.request(c.peer(), "echo", c.largeBody()) }},
	{"Node.Request, to itself", func(c *caller) error { return c.request(c.Name(), "echo", c.body()) }},
	{"Node.Request, queued", func(c *caller) error {
		c.requestBeside("queued")
		return c.request(c.peer(), "queued", c.body())
	}},
	{"Node.Request, in order", func(c *caller) error {
		c.requestBeside("ordered")
		return c.request(c.peer(), "ordered", c.body())
	}},
	{"Node.Request, cached", func(c *caller) error {
		c.beside(packetDelay, func(ctx context.Context) error { return errOf(c.Request(ctx, c.peer(), "cached", c.body())) })
		return errOf(c.Request(c.ctx(), c.peer(), "cached", c.body()))
	}},
	{"Node.RequestAll", func(c *caller) error { return all(c.RequestAll(c.ctx(), "echo", nil)) }},
	{"Node.Call", func(c *caller) error {
		reply, err := c.Call(c.ctx(), "echo", c.body())
		return c.echoed(c.body(), reply.Body, err)
	}},
	{"Node.Call, of a leader", func(c *caller) error {
		reply, err := c.Call(c.ctx(), "echo", c.body(), transport.LeaderOf(lasting))
		return c.echoed(c.body(), reply.Body, err)
	}},
	{"Node.Call, idempotent", func(c *caller) error {
		return errOf(c.Call(c.ctx(), "echo", nil, transport.Idempotent(), transport.Nearest()))
	}},
	{"Node.Send", func(c *caller) error {
		err := c.Send(c.ctx(), c.peer(), "echo", c.body())
		if err == nil && !c.strict { // a restart may lose it
			return nil
		}
		return c.claim(err)
	}},
	{"Peer.Await", func(c *caller) error { return c.Peer(c.peer()).Await(c.ctx()) }},

	{"Node.Publish", func(c *caller) error {
		s := must(c.next().Subscribe(c.id))
		defer s.Close()
		check(s.Ready(c.patient))
		return errOf(c.Publish(c.ctx(), c.id, c.largeBody()))
	}},
	{"Subscription.Ready", func(c *caller) error {
		s := must(c.Subscribe(c.id))
		defer s.Close()
		return s.Ready(c.ctx())
	}},
	{"Subscription.All", func(c *caller) error {
		s := must(c.Subscribe(c.id))
		defer s.Close()
		check(s.Ready(c.patient)) // or the publications of other callers cause a LagError
		c.publishBeside()
		return follow(c, s.All(c.ctx()))
	}},

	{"Node.OpenStream", func(c *caller) error { return c.openStream(c.peer()) }},
	{"Node.OpenStream, to itself", func(c *caller) error { return c.openStream(c.Name()) }},
	{"Stream.Close, during a transfer", func(c *caller) error {
		s := must(c.OpenStream(c.patient, c.peer(), "stream"))
		context.AfterFunc(c.ctx(), func() { s.Close() })
		c.others.Go(func() {
			s.Write(c.largeBody())
			s.CloseWrite()
		})
		return errOf(io.Copy(io.Discard, s))
	}},
}

// next returns another replica, and peer its name.
func (c *caller) next() *replica { return c.replicas[(c.index+1)%len(c.replicas)].Load() }
func (c *caller) peer() string   { return c.next().Name() }

func (c *caller) request(peer, subject string, body []byte) error {
	reply, err := c.Request(c.ctx(), peer, subject, body)
	return c.echoed(body, reply.Body, err)
}

// requestBeside sends one request before the call, and one after it.
func (c *caller) requestBeside(subject string) {
	other := func(ctx context.Context) error { return errOf(c.Request(ctx, c.peer(), subject, nil)) }
	c.beside(0, other)
	c.beside(2*packetDelay, other)
	time.Sleep(packetDelay)
}

// publishBeside publishes under the topic c.id until the caller has given up.
func (c *caller) publishBeside() {
	c.ctx()
	c.others.Go(func() {
		for wakeup.Sleep(c.impatient.Context, aWhile) {
			c.next().Publish(c.patient, c.id, nil)
		}
	})
}

func (c *caller) openStream(peer string) error {
	s, err := c.OpenStream(c.ctx(), peer, "stream", transport.WithHeader(transport.Header{"id": c.id}))
	return c.undo(c.claim(err), func(context.Context) error { return s.Close() })
}
