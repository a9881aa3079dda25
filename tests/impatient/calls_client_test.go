package impatient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

var clientCalls = []call{
	{"client.Lock", func(c *caller) error { return c.lockAs(c.session, "") }},
	{"client.Lock, named", func(c *caller) error { return c.lockAs(c.session, "worker") }},
	{"client.Lock, contended", func(c *caller) error {
		c.contend()
		return c.lockAs(c.session, "worker")
	}},
	{"client.TryLock", func(c *caller) error {
		held, err := c.session.TryLock(c.ctx(), c.id, client.LockOptions{Name: "worker#1", Limit: 2})
		return c.undo(err, held.Release)
	}},
	{"client.Lock, with an invalid name", func(c *caller) error {
		return expect(errOf(c.session.Lock(c.ctx(), "\xff", client.LockOptions{})), kv.ErrInvalid)
	}},
	{"client.Join", func(c *caller) error { return c.joinAs(c.session, "") }},
	{"client.Join, named", func(c *caller) error { return c.joinAs(c.session, "worker") }},
	{"client.Held.Release", func(c *caller) error {
		return must(c.session.Lock(c.patient, c.id, client.LockOptions{Name: "worker"})).Release(c.ctx())
	}},
	{"client.Member.Leave", func(c *caller) error {
		return must(c.session.Join(c.patient, c.id, client.JoinOptions{Name: "worker"})).Leave(c.ctx())
	}},
	{"client.Member.Update", func(c *caller) error {
		member := must(c.session.Join(c.patient, c.id, client.JoinOptions{}))
		defer member.Leave(c.patient)
		return c.updated(member.Update(c.ctx(), c.body()))
	}},
	{"client.Session", func(c *caller) error {
		s, err := c.client.Session(c.ctx(), client.SessionOptions{})
		return c.undo(err, s.Close)
	}},
	{"client.Session.Close", func(c *caller) error {
		s := must(c.client.Session(c.patient, client.SessionOptions{ID: c.id}))
		c.others.Go(func() { s.Lock(c.patient, c.id, client.LockOptions{}) })
		time.Sleep(aWhile)

		err := s.Close(c.ctx())
		exists := func(info client.SessionInfo) bool { return info.Client == c.id }
		if c.finish(); err == nil && c.strict && slices.ContainsFunc(must(c.client.Sessions(c.patient)), exists) {
			c.errorf("Close has succeeded, but the session exists")
		}
		return err
	}},
	{"client.EndSession", func(c *caller) error {
		defer must(c.client.Session(c.patient, client.SessionOptions{ID: c.id})).Close(c.patient)
		return c.client.EndSession(c.ctx(), c.id)
	}},
	{"client.RevokeLock", func(c *caller) error {
		held := must(c.session.Lock(c.patient, c.id, client.LockOptions{}))
		defer held.Release(c.patient)
		return c.client.RevokeLock(c.ctx(), c.id, held.Token())
	}},
	{"client.Services.Register", func(c *caller) error { return c.register(c.client.Services()) }},
	{"client.ServeFunction", func(c *caller) error {
		ready := func() {
			c.others.Go(func() {
				defer c.giveUp()
				c.Call(c.impatient.Context, c.id, nil)
			})
		}
		return expect(c.client.ServeFunction(c.ctx(), c.id, work, client.FunctionOptions{Ready: ready}), context.Canceled)
	}},
	{"client.RunShards", func(c *caller) error {
		return c.client.RunShards(c.ctx(), c.id, 2, func(ctx context.Context, s *client.Shard) error {
			defer c.giveUp()
			m, err := shard.OpenMachine(ctx, s, appendID)
			if err != nil {
				return err
			}
			return errOf(m.Do(c.ctx(), noID))
		}, client.ShardOptions{})
	}},

	{"client.Set", func(c *caller) error {
		value := c.body()
		defer clear(value) // the caller may reuse it
		return c.claim(errOf(c.client.Set(c.ctx(), c.key(), value, client.WriteOptions{})))
	}},
	{"client.Set, large", func(c *caller) error {
		return errOf(c.client.Set(c.ctx(), "large", c.largeBody(), client.WriteOptions{}))
	}},
	{"client.Set, fenced", func(c *caller) error {
		held := must(c.session.Lock(c.patient, c.id, client.LockOptions{}))
		defer held.Release(c.patient)
		return c.claim(errOf(c.session.Client().IfHeld(held).Set(c.ctx(), c.key(), c.body(), client.WriteOptions{})))
	}},
	{"client.Add", func(c *caller) error {
		return c.claim(errOf(c.client.Add(c.ctx(), c.counter(), 1, client.AddOptions{})))
	}},
	{"client.Add, fenced", func(c *caller) error {
		held := must(c.session.Lock(c.patient, c.id, client.LockOptions{}))
		defer held.Release(c.patient)
		return c.claim(errOf(c.session.Client().IfHeld(held).Add(c.ctx(), c.counter(), 1, client.AddOptions{})))
	}},
	{"client.Commit", func(c *caller) error {
		put := client.TxnOp{Put: new(c.key()), Value: new(client.Value(c.id))}
		return c.claim(errOf(c.client.Commit(c.ctx(), client.Txn{Then: []client.TxnOp{put}})))
	}},
	{"client.Delete", func(c *caller) error {
		c.writeKey()
		return c.deleted(errOf(c.client.Delete(c.ctx(), c.id, client.WriteOptions{})))
	}},
	{"client.Fire", func(c *caller) error { return errOf(c.client.Fire(c.ctx(), "event", 0)) }},
	{"client.Get", func(c *caller) error {
		c.writeKey()
		return errOf(c.client.Get(c.ctx(), c.id))
	}},
	{"client.List", func(c *caller) error { return errOf(c.client.List(c.ctx(), effectsPrefix, "", 500)) }},
	{"client.ListSizes", func(c *caller) error { return errOf(c.client.ListSizes(c.ctx(), effectsPrefix, "", "", 500)) }},

	{"client.Request", func(c *caller) error {
		reply, err := c.client.Request(c.ctx(), c.peer(), "echo", c.largeBody(), client.CallOptions{})
		return c.echoed(c.largeBody(), reply.Body, err)
	}},
	{"client.Call", func(c *caller) error {
		reply, err := c.client.Call(c.ctx(), "queued", c.body(), client.CallOptions{})
		return c.echoed(c.body(), reply.Body, err)
	}},
	{"client.CallShard", func(c *caller) error {
		reply, err := c.client.CallShard(c.ctx(), c.journals.Name(), c.id, c.body(), client.CallOptions{})
		return c.echoed(c.body(), reply.Body, err)
	}},
	{"client.ShardCaller", func(c *caller) error {
		return c.claim(errOf(shard.Do[int](c.ctx(), c.client.ShardCaller(c.journals.Name()), c.id, c.id)))
	}},
	{"client.Publish", func(c *caller) error { return errOf(c.client.Publish(c.ctx(), c.id, nil, nil)) }},
	{"client.Subscribe", func(c *caller) error {
		c.publishBeside()
		return follow(c, c.client.Subscribe(c.ctx(), c.id))
	}},
	{"client.SubscribeExact", func(c *caller) error {
		c.publishBeside()
		return follow(c, c.client.SubscribeExact(c.ctx(), c.id))
	}},

	{"client.WaitChange", func(c *caller) error {
		at := c.changeKeySoon()
		return errOf(c.client.WaitChange(c.ctx(), c.id, at))
	}},
	{"client.Watch", func(c *caller) error { return follow(c, c.client.Watch(c.ctx(), c.id, 0)) }},
	{"client.WatchKey, on a shared connection", func(c *caller) error {
		after := c.changeKeySoon()
		c.ctx()
		for range 12 { // the first eight have their own
			c.others.Go(func() { all(c.client.WatchKey(c.impatient.Context, c.id, after)) })
		}
		return follow(c, c.client.WatchKey(c.ctx(), c.id, after))
	}},
	{"client.WatchLock", func(c *caller) error { return follow(c, c.client.WatchLock(c.ctx(), c.id)) }},
	{"client.WatchGroup", func(c *caller) error { return follow(c, c.client.WatchGroup(c.ctx(), c.id, 0)) }},
	{"client.WatchNodes", func(c *caller) error { return follow(c, c.client.WatchNodes(c.ctx())) }},
	{"client.WatchTimeline", func(c *caller) error { return follow(c, c.client.WatchTimeline(c.ctx(), time.Time{})) }},
	{"client.Services.Watch", func(c *caller) error { return follow(c, c.client.Services().Watch(c.ctx(), c.id)) }},

	{"client.Backup", func(c *caller) error { return c.client.Backup(c.ctx(), io.Discard) }},
	{"client.Status", func(c *caller) error { return errOf(c.client.Status(c.ctx())) }},
	{"client.DiagnoseAll", func(c *caller) error { return errOf(c.client.DiagnoseAll(c.ctx())) }},
	{"client.TimelineAll", func(c *caller) error { return errOf(c.client.TimelineAll(c.ctx(), time.Now())) }},
	{"client.ExplainPeers", func(c *caller) error { return errOf(c.client.ExplainPeers(c.ctx())) }},
	{"client.Functions", func(c *caller) error { return errOf(c.client.Functions(c.ctx())) }},
	{"client.Groups", func(c *caller) error { return all(c.client.Groups(c.ctx(), "")) }},
	{"client.Sessions", func(c *caller) error { return errOf(c.client.Sessions(c.ctx())) }},
	{"client.ShardSets", func(c *caller) error { return errOf(c.client.ShardSets(c.ctx())) }},
}

// proxyCalls leave nothing behind only if the proxy's delay is below a second, so they need virtual time.
var proxyCalls = []call{
	{"client.Lock, behind a proxy", func(c *caller) error { return c.lockAs(c.proxied, "") }},
	{"client.Lock, contended behind a proxy", func(c *caller) error {
		c.contend()
		return c.lockAs(c.proxied, "worker")
	}},
	{"client.Join, behind a proxy", func(c *caller) error { return c.joinAs(c.proxied, "worker") }},
}

func (c *caller) lockAs(s *client.Session, name string) error {
	held, err := s.Lock(c.ctx(), c.id, client.LockOptions{Name: name, Data: c.body()})
	return c.undo(err, held.Release)
}

func (c *caller) joinAs(s *client.Session, name string) error {
	member, err := s.Join(c.ctx(), c.id, client.JoinOptions{Name: name})
	return c.undo(err, member.Leave)
}

// expect returns nil for the error with which a call ends normally.
func expect(err, want error) error {
	if errors.Is(err, want) {
		return nil
	}
	return fmt.Errorf("got %v, want %v", err, want)
}
