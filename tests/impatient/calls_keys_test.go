package impatient

import (
	"bytes"
	"context"
	"time"

	"github.com/kith-go/kith/kv"
)

var keyCalls = []call{
	{"Store.Set", func(c *caller) error {
		value := c.body()
		defer clear(value) // the caller may reuse it
		return c.claim(errOf(c.KV().Set(c.ctx(), c.key(), value)))
	}},
	{"Store.Set, large", func(c *caller) error { return errOf(c.KV().Set(c.ctx(), "large", c.largeBody())) }},
	{"Store.Set, ephemeral", func(c *caller) error { return errOf(c.KV().Set(c.ctx(), "ephemeral", nil, kv.Ephemeral())) }},
	{"Store.Set, fenced", func(c *caller) error {
		held := must(c.Lock(c.id).Acquire(c.patient))
		defer held.Release(c.patient)
		return c.claim(errOf(c.KV().Set(c.ctx(), c.key(), c.body(), kv.IfHeld(held))))
	}},
	{"Store.Add", func(c *caller) error { return c.claim(errOf(c.KV().Add(c.ctx(), c.counter(), 1, kv.AtMost(5)))) }},
	{"Store.Add, ephemeral", func(c *caller) error { return errOf(c.KV().Add(c.ctx(), "gauge", 1, kv.Ephemeral())) }},
	{"Store.Commit", func(c *caller) error {
		value := c.body()
		defer clear(value)
		return c.claim(errOf(c.KV().Commit(c.ctx(), kv.Txn().Then(kv.OpSet(c.key(), value), kv.OpGet(c.key())))))
	}},
	{"Store.Update", func(c *caller) error {
		for range 3 { // these take turns with the call
			c.beside(0, func(ctx context.Context) error {
				return errOf(c.KV().Update(ctx, c.key(), func(old []byte) ([]byte, error) { return append(old, noID...), nil }))
			})
		}
		return c.claim(errOf(c.KV().Update(c.ctx(), c.key(), func(old []byte) ([]byte, error) { return append(old, c.id...), nil })))
	}},
	{"Store.Delete", func(c *caller) error {
		c.writeKey()
		return c.deleted(errOf(c.KV().Delete(c.ctx(), c.id)))
	}},
	{"Store.DeletePrefix", func(c *caller) error {
		c.writeKey()
		return c.deleted(errOf2(c.KV().DeletePrefix(c.ctx(), c.id)))
	}},
	{"Store.Reencrypt", func(c *caller) error {
		former, next := bytes.Repeat([]byte("0123456789abcdef"), 2), bytes.Repeat([]byte("fedcba9876543210"), 2)
		secrets := kv.Typed(c.KV(), c.id, kv.Encrypted[int](must(kv.NewKeyring(former)), nil))
		must(secrets.Set(c.patient, "/a", 1))
		must(secrets.Set(c.patient, "/b", 2))

		both := must(kv.NewKeyring(next, former))
		err := errOf(c.KV().Reencrypt(c.ctx(), c.id, both))
		check(all(kv.Typed(c.KV(), c.id, kv.Encrypted[int](both, nil)).All(c.patient)))
		return err
	}},

	{"Store.Get", func(c *caller) error {
		c.writeKey()
		c.beside(0, func(ctx context.Context) error { return errOf(c.KV().Get(ctx, c.id)) }) // shares its round trip
		return errOf(c.KV().Get(c.ctx(), c.id))
	}},
	{"Store.List", func(c *caller) error { return errOf(c.KV().List(c.ctx(), c.id)) }},
	{"Store.List, stale", func(c *caller) error { return errOf(c.KV().Stale().List(c.ctx(), c.id)) }},
	{"Store.All", func(c *caller) error { return all(c.KV().All(c.ctx(), "large")) }},
	{"Store.Snapshot", func(c *caller) error { return errOf(c.KV().Snapshot(c.ctx())) }},
	{"Store.Watch", func(c *caller) error { return follow(c, c.KV().Watch(c.ctx(), c.id, 0)) }},
	{"Store.WatchKey", func(c *caller) error {
		after := c.changeKeySoon()
		return follow(c, c.KV().WatchKey(c.ctx(), c.id, after))
	}},
	{"Store.WaitChange", func(c *caller) error {
		at := c.changeKeySoon()
		return errOf(c.KV().WaitChange(c.ctx(), c.id, at))
	}},

	{"View.Update", func(c *caller) error {
		return errOf2(kv.Typed[int](c.KV(), "", nil).Update(c.ctx(), "count", func(n int) (int, error) { return n + 1, nil }))
	}},
	{"View.Watch", func(c *caller) error { return follow(c, kv.Typed[int](c.KV(), c.id, nil).Watch(c.ctx(), 0)) }},
	{"View.Follow", func(c *caller) error {
		c.writeKey()
		live, err := kv.Typed[int](c.KV(), "", nil).Follow(c.ctx(), c.id, kv.FollowOptions[int]{})
		if err == nil {
			live.Close()
		}
		return err
	}},
	{"View.FollowAll", func(c *caller) error {
		live, err := kv.Typed[int](c.KV(), c.id+"/", nil).FollowAll(c.ctx(), kv.FollowAllOptions[int]{})
		if err == nil {
			live.Close()
		}
		return err
	}},

	{"Event.Fire", func(c *caller) error { return errOf(c.Event("event").Fire(c.ctx())) }},
	{"Event.Revision", func(c *caller) error { return errOf(c.Event("event").Revision(c.ctx())) }},
	{"Event.Wait", func(c *caller) error {
		after := must(c.Event("event").Fire(c.patient))
		c.beside(aWhile, func(ctx context.Context) error { return errOf(c.Event("event").Fire(ctx)) })
		return errOf(c.Event("event").Wait(c.ctx(), after))
	}},
}

// writeKey writes the key c.id, which counts as no effect.
func (c *caller) writeKey() kv.Revision {
	return must(c.KV().Set(c.patient, c.id, []byte("1"), kv.TTL(time.Minute)))
}

// changeKeySoon writes the key c.id, and deletes it after a while.
func (c *caller) changeKeySoon() kv.Revision {
	written := c.writeKey()
	c.beside(aWhile, func(ctx context.Context) error { return errOf(c.KV().Delete(ctx, c.id)) })
	return written
}

// deleted claims the outcome of a call that deletes the key c.id.
func (c *caller) deleted(err error) error {
	return c.claimNow(err, func() bool { return len(must(c.KV().List(c.patient, c.id)).Entries) == 0 })
}
