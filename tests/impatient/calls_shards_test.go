package impatient

import (
	"context"
	"slices"
	"sync"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

var shardCalls = []call{
	{"Set.Call", func(c *caller) error {
		reply, err := c.journals.Call(c.ctx(), c.id, c.body())
		return c.echoed(c.body(), reply.Body, err)
	}},
	{"shard.Do", func(c *caller) error {
		c.beside(0, func(ctx context.Context) error { return errOf(shard.Do[int](ctx, c.journals, c.id, noID)) })
		return c.claim(errOf(shard.Do[int](c.ctx(), c.journals, c.id, c.id)))
	}},
	{"shard.Read", func(c *caller) error { return errOf(shard.Read[[]string](c.ctx(), c.journals, c.id, "last", 1)) }},
	{"Set.Run", func(c *caller) error {
		return c.Shards(c.id, 2).Run(c.ctx(), func(context.Context, *shard.Shard) error {
			c.giveUp()
			return nil
		})
	}},
	{"shard.Each", func(c *caller) error {
		keys := kv.Typed[int](c.KV(), c.id+"/", nil)
		must(keys.Set(c.patient, "key", 1))
		defer keys.Delete(c.patient, "key")
		return shard.Each(c.ctx(), c, c.id, keys, func(context.Context, string, int) error {
			c.giveUp()
			return nil
		})
	}},
	{"Set.Retry", func(c *caller) error { return errOf(c.journals.Retry(c.ctx())) }},
	{"Node.FindShards", func(c *caller) error { return errOf(c.FindShards(c.ctx(), c.journals.Name())) }},

	{"shard.OpenMachine", func(c *caller) error {
		c.writeJournal()
		return c.asOwner(func(s *shard.Shard) error { return errOf(shard.OpenMachine(c.ctx(), s, appendID)) })
	}},
	{"Machine.Do", func(c *caller) error {
		return c.appended(c.asOwner(func(s *shard.Shard) error {
			m := must(shard.OpenMachine(c.patient, s, appendID))
			defer c.others.Wait()
			c.beside(0, func(ctx context.Context) error { return errOf(m.Do(ctx, noID)) })
			return errOf(m.Do(c.ctx(), c.id))
		}))
	}},
	{"Journal.Append", func(c *caller) error {
		return c.appended(c.asOwner(func(s *shard.Shard) error {
			j := must(shard.OpenJournal(c.patient, s, func(ids *[]string, id string) { appendID(ids, id) }))
			return j.Append(c.ctx(), c.id)
		}))
	}},
	{"Set.DeleteJournals", func(c *caller) error {
		c.writeJournal()
		return c.Shards(c.id, 1).DeleteJournals(c.ctx())
	}},
	{"shard.Reshard", func(c *caller) error {
		c.writeJournal()
		return c.keepsJournal(c.reshard(c.ctx(), 3))
	}},
	{"shard.Reshard, by a client", func(c *caller) error {
		c.writeJournal()
		return c.keepsJournal(shard.Reshard(c.ctx(), c.client.ShardJournals(c.id, 3), appendID, splitIDs))
	}},
	{"shard.UndoReshard", func(c *caller) error {
		c.writeJournal()
		check(c.reshard(c.patient, 3))
		return c.keepsJournal(errOf(shard.UndoReshard(c.ctx(), c.Shards(c.id, 3), false)))
	}},
	{"shard.DiscardFormerJournals", func(c *caller) error {
		c.writeJournal()
		check(c.reshard(c.patient, 3))
		return c.keepsJournal(shard.DiscardFormerJournals(c.ctx(), c.Shards(c.id, 3)))
	}},
}

// asOwner calls fn while the caller owns the only shard of the set c.id.
func (c *caller) asOwner(fn func(*shard.Shard) error) error {
	var worker sync.WaitGroup
	defer worker.Wait()
	ctx, stop := context.WithCancelCause(c.patient)
	defer stop(nil)

	owned := make(chan *shard.Shard)
	worker.Go(func() {
		stop(c.Shards(c.id, 1).Run(ctx, func(_ context.Context, s *shard.Shard) error {
			select {
			case owned <- s:
				<-s.Draining()
			case <-s.Draining():
			}
			return nil
		}))
	})

	select {
	case s := <-owned:
		return fn(s)
	case <-ctx.Done():
		panic(failedStep{context.Cause(ctx)})
	}
}

// writeJournal adds the caller's ID to the journal of the set c.id.
func (c *caller) writeJournal() {
	check(c.asOwner(func(s *shard.Shard) error {
		return errOf(must(shard.OpenMachine(c.patient, s, appendID)).Do(c.patient, c.id))
	}))
}

func (c *caller) readJournal() (ids []string) {
	check(c.asOwner(func(s *shard.Shard) error {
		must(shard.OpenMachine(c.patient, s, appendID)).Read(func(state *[]string) { ids = slices.Clone(*state) })
		return nil
	}))
	return ids
}

// appended claims the outcome of a call that adds the caller's ID to its journal.
func (c *caller) appended(err error) error {
	return c.claimNow(err, func() bool { return slices.Contains(c.readJournal(), c.id) })
}

// keepsJournal checks that what writeJournal has added is still there, whatever err is.
func (c *caller) keepsJournal(err error) error {
	c.finish()
	check(c.reshard(c.patient, 1))
	if ids := c.readJournal(); !slices.Equal(ids, []string{c.id}) {
		c.errorf("the journal has %q", ids)
	}
	return err
}

func (c *caller) reshard(ctx context.Context, count int) error {
	return shard.Reshard(ctx, c.Shards(c.id, count), appendID, splitIDs)
}

func splitIDs(from *[]string, to func(string) *[]string) {
	for _, id := range *from {
		appendID(to(id), id)
	}
}
