package impatient

import (
	"context"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/service"
)

var lockCalls = []call{
	{"Lock.Acquire", func(c *caller) error { return c.acquire(c.Lock(c.id).Acquire) }},
	{"Lock.Acquire, named", func(c *caller) error { return c.acquire(c.Lock(c.id, lock.As("worker")).Acquire) }},
	{"Lock.Acquire, contended", func(c *caller) error {
		c.contend()
		return c.acquire(c.Lock(c.id).Acquire)
	}},
	{"Lock.Acquire, semaphore", func(c *caller) error { return c.acquire(c.Lock("semaphore", lock.Limit(2)).Acquire) }},
	{"Lock.TryAcquire", func(c *caller) error { return c.acquire(c.Lock(c.id).TryAcquire) }},
	{"Lock.Revoke", func(c *caller) error {
		held := must(c.Lock(c.id).Acquire(c.patient))
		defer held.Release(c.patient)
		return c.Lock(c.id).Revoke(c.ctx(), held.Token())
	}},
	{"Lock.Owners", func(c *caller) error { return errOf(c.Lock(c.id).Owners(c.ctx())) }},
	{"Lock.Waiters", func(c *caller) error { return errOf(c.Lock(c.id).Waiters(c.ctx())) }},
	{"Lock.Explain", func(c *caller) error { return errOf(c.Lock(c.id).Explain(c.ctx())) }},
	{"Held.Release", func(c *caller) error { return must(c.Lock(c.id).Acquire(c.patient)).Release(c.ctx()) }},

	{"Group.Join", func(c *caller) error { return c.join(c.Group(c.id)) }},
	{"Group.Join, named", func(c *caller) error { return c.join(c.Group(c.id), group.Name("worker")) }},
	{"Group.Lead", func(c *caller) error {
		c.beside(aWhile, must(c.Group(c.id).Join(c.patient, group.Name("rival"))).Leave)
		counted := false // the function runs again after a lost session
		return c.claim(c.Group(c.id).Lead(c.ctx(), 1, func(ctx context.Context) error {
			if !counted {
				counted = true
				c.ledger.addEffect(c.body())
			}
			wakeup.Sleep(ctx, aWhile)
			return nil
		}))
	}},
	{"Group.Revoke", func(c *caller) error {
		member := must(c.Group(c.id).Join(c.patient))
		defer member.Leave(c.patient)
		return c.Group(c.id).Revoke(c.ctx(), member.Token())
	}},
	{"Group.Leader", func(c *caller) error { return errOf(c.Group(lasting).Leader(c.ctx())) }},
	{"Group.Members", func(c *caller) error { return errOf(c.Group(lasting).Members(c.ctx())) }},
	{"Group.Explain", func(c *caller) error { return errOf(c.Group(lasting).Explain(c.ctx())) }},
	{"Group.Watch", func(c *caller) error { return follow(c, c.Group(c.id).Watch(c.ctx())) }},
	{"Member.Wait", func(c *caller) error {
		c.beside(2*aWhile, must(c.Group(c.id).Join(c.patient, group.Name("rival"))).Leave)
		member := must(c.Group(c.id).Join(c.patient))
		defer member.Leave(c.patient)
		return member.Wait(c.ctx(), 1)
	}},
	{"Member.Update", func(c *caller) error {
		member := must(c.Group(c.id).Join(c.patient))
		defer member.Leave(c.patient)
		return c.updated(member.Update(c.ctx(), c.body()))
	}},
	{"Member.Leave", func(c *caller) error { return must(c.Group(c.id).Join(c.patient)).Leave(c.ctx()) }},

	{"kith.Client.Session", withHandle(func(c *caller, h *kith.Client) error {
		check(errOf2(h.Renew(c.patient)))
		return errOf2(h.Session(c.ctx()))
	})},
	{"kith.Client.Renew", withHandle(func(c *caller, h *kith.Client) error { return errOf2(h.Renew(c.ctx())) })},
	{"kith.Client.Lock", withHandle(func(c *caller, h *kith.Client) error { return c.acquire(h.Lock(c.id).Acquire) })},
	{"kith.Client.Group", withHandle(func(c *caller, h *kith.Client) error { return c.join(h.Group(c.id)) })},
	{"kith.Client.End", withHandle(func(c *caller, h *kith.Client) error {
		must(h.Lock(c.id).Acquire(c.patient))
		return h.End(c.ctx())
	})},

	{"Registry.Register", func(c *caller) error { return c.register(c.Services()) }},
	{"Registry.Get", func(c *caller) error { return errOf(c.Services().Get(c.ctx(), c.id)) }},
	{"Registry.List", func(c *caller) error { return errOf(c.Services().List(c.ctx())) }},
	{"Registry.Watch", func(c *caller) error { return follow(c, c.Services().Watch(c.ctx(), c.id)) }},

	{"cron.Add", func(c *caller) error {
		defer time.Sleep(4 * aWhile) // it joins and takes over in the background
		return errOf(cron.Add(c.ctx(), c.Node, "@every 1s", "echo", nil))
	}},
	{"Schedule.Drain", func(c *caller) error {
		schedule := must(cron.Add(context.Background(), c.Node, "@every 1s", "echo", nil))
		time.Sleep(4 * aWhile)
		schedule.Drain(c.ctx())
		return nil
	}},
}

func (c *caller) acquire(acquire func(context.Context) (*lock.Held, error)) error {
	held, err := acquire(c.ctx())
	return c.undo(err, held.Release)
}

func (c *caller) join(g *group.Group, options ...group.JoinOption) error {
	member, err := g.Join(c.ctx(), options...)
	return c.undo(err, member.Leave)
}

func (c *caller) register(registry *service.Registry) error {
	r, err := registry.Register(c.ctx(), c.id, service.Config{Address: c.webAddr})
	return c.undo(err, func(context.Context) error { return r.Close() })
}

// contend gives the lock c.id a holder for a while, and a waiter that comes after the caller.
func (c *caller) contend() {
	l := c.Lock(c.id)
	c.beside(2*aWhile, must(l.Acquire(c.patient)).Release)
	c.beside(aWhile, func(ctx context.Context) error {
		held, err := l.Acquire(ctx)
		if err != nil {
			return err
		}
		return held.Release(ctx)
	})
}

// updated claims the outcome of a call that gives the member of the group c.id its first data.
func (c *caller) updated(err error) error {
	return c.claimNow(err, func() bool { return len(must(c.Group(c.id).Leader(c.patient)).Data) > 0 })
}

// withHandle gives a call the handle of a new session, which times out afterwards.
func withHandle(run func(*caller, *kith.Client) error) func(*caller) error {
	return func(c *caller) error {
		h := c.Client(c.id, kith.DefaultSessionTTL)
		defer h.Close()
		return run(c, h)
	}
}
