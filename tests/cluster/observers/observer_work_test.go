package observers_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// longCalls returns calls that wait for the cluster, by name. Each returns nil when it has got what
// it waits for, and has given that up again. The queues have the given name.
func longCalls(o sim.Owner, name string) map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		name + " Acquire": func(ctx context.Context) error {
			held, err := o.Lock(name).Acquire(ctx)
			if err != nil {
				return err
			}
			return held.Release(ctx)
		},
		name + " Join and Wait": func(ctx context.Context) error {
			member, err := o.Group(name).Join(ctx, group.Name("joined"))
			if err != nil {
				return err
			}
			defer member.Leave(ctx)
			return member.Wait(ctx, 1)
		},
		name + " Lead": func(ctx context.Context) error {
			return o.Group(name).Lead(ctx, 1, func(context.Context) error { return nil })
		},
		name + " Run": func(ctx context.Context) error {
			running, stop := context.WithCancel(ctx)
			defer stop()
			err := o.Shards(name, 1).Run(running, func(context.Context, *shard.Shard) error { stop(); return nil })
			if err != nil {
				return err
			}
			return ctx.Err()
		},
	}
}

// TestLongCallsSurviveSnapshot: the cluster forgets an observer that is cut off, with the results
// of its commands, and the observer returns by a snapshot (S8). Its calls go on, and leave no
// slots.
func TestLongCallsSurviveSnapshot(t *testing.T) {
	long.Test(t)
	for _, applied := range []bool{false, true} {
		t.Run(fmt.Sprint("applied=", applied), func(t *testing.T) {
			opts := sim.Quietly()
			opts.SnapshotBytes = 32 << 10
			sim.WithObservers(t, 1, opts, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
				longCallsSurviveSnapshot(t, c, observers[0], applied)
			})
		})
	}
}

// longCallsSurviveSnapshot begins the calls when the observer receives nothing any more. With
// applied, their first commands still reach the leader.
func longCallsSurviveSnapshot(t *testing.T, c *kithtest.Cluster, o *kith.Node, applied bool) {
	ctx, voter := sim.WithTimeout(t, 3*time.Minute), c.Node("alpha")
	before := sim.MustSet(t, voter, "start", "")

	client := o.Client("job", time.Hour) // it has a session, so its first commands are for slots
	defer client.Close()
	sim.MustRelease(t, sim.NoError(client.Lock("first").Acquire(ctx)))

	calls := longCalls(o, "node")
	maps.Copy(calls, longCalls(client, "client"))
	calls["Watch"] = func(ctx context.Context) error {
		for change, err := range o.KV().Watch(ctx, "last", before) {
			if err != nil || change.Key == "last" {
				return err
			}
		}
		return ctx.Err()
	}
	calls["Event.Wait"] = func(ctx context.Context) error {
		_, err := o.KV().Event("last").Wait(ctx, before)
		return err
	}

	var fired atomic.Bool
	if err := voter.Handle("tick", func(context.Context, transport.Message) (transport.Message, error) {
		fired.Store(true)
		return transport.Message{}, nil
	}); err != nil {
		t.Fatal(err)
	}

	for _, name := range kithtest.Names(3) {
		c.Cut(name, o.Name())
		if !applied {
			c.Cut(o.Name(), name)
		}
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	for name, call := range calls {
		wg.Go(func() {
			if err := call(ctx); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}

	time.Sleep(100 * time.Millisecond) // one of the calls above is opening the node's session
	defer sim.NoError(cron.Add(ctx, o, "@every 5s", "tick", nil)).Stop()
	c.Partition([]string{o.Name()})
	c.Await("the observer to be forgotten", func() bool { return len(registered(voter)) == 0 })
	for range 40 {
		sim.MustSet(t, voter, "filler", string(make([]byte, 4096)))
	}
	sim.MustSet(t, voter, "last", "")
	sim.NoError(voter.KV().Event("last").Fire(ctx))
	time.Sleep(10 * time.Second)
	c.Heal()

	wg.Wait()
	c.Await("the scheduled call", fired.Load)
	for _, name := range []string{"node", "client"} {
		sim.AwaitEmptyLock(t, c, name)
		if members := sim.NoError(voter.Group(name).Members(ctx)); len(members) > 0 {
			t.Errorf("the group %s still has %v", name, members)
		}
	}
	if sets := sim.NoError(voter.ShardSets()); len(sets) > 0 {
		t.Errorf("there still are workers: %v", sets)
	}
}
