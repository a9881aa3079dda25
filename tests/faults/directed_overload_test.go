package faults_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// bulkBytes take a tenth of a second on the links of withNarrowLinks.
const bulkBytes = 20_000

func withNarrowLinks(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster)) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		c.Network().SetDefault(memnet.Conditions{Delay: time.Millisecond, Bandwidth: 10 * bulkBytes})
		fn(t, c)
	})
}

// startCallers repeats a call in 100 goroutines. They cancel it after timeout, without announcing a
// deadline. stop returns the number of successes.
func startCallers(t *testing.T, timeout time.Duration, call func(context.Context) error) (stop func() int64) {
	load, end := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var successes atomic.Int64
	for i := range time.Duration(100) {
		wg.Go(func() {
			for time.Sleep(i * 10 * time.Millisecond); load.Err() == nil; time.Sleep(time.Millisecond) {
				ctx, cancel := context.WithCancel(load)
				timer := time.AfterFunc(timeout, cancel)
				if call(ctx) == nil {
					successes.Add(1)
				}
				timer.Stop()
				cancel()
			}
		})
	}

	return func() int64 {
		end()
		wg.Wait()
		return successes.Load()
	}
}

func bulkWrite(n *kith.Node) func(context.Context) error {
	value := sim.RandomBytes(bulkBytes)
	return func(ctx context.Context) error {
		_, err := n.KV().Set(ctx, "bulk", value)
		return err
	}
}

func TestBulkWriterSlowsOnlyItself(t *testing.T) {
	for _, role := range []string{"leader", "follower", "observer"} {
		t.Run(role, func(t *testing.T) {
			withNarrowLinks(t, func(t *testing.T, c *kithtest.Cluster) {
				writer := sim.NodeByRole(t, c, role)
				stop := startCallers(t, time.Minute, bulkWrite(writer))
				time.Sleep(3 * time.Second)

				var wg sync.WaitGroup
				for _, n := range c.Nodes() {
					wg.Go(func() {
						ctx := sim.WithTimeout(t, 4*time.Second) // for five round trips, beside a queue of 10 s
						_, setErr := n.KV().Set(ctx, "small", nil)
						_, getErr := n.KV().Get(ctx, "small")
						held, err := n.Lock(n.Name()).Acquire(ctx)
						if err == nil {
							err = held.Release(ctx)
						}
						if err := errors.Join(setErr, getErr, err); err != nil {
							t.Errorf("%s: %v", n.Name(), err)
						}
					})
				}
				time.Sleep(4 * time.Second)
				wg.Wait()

				if s := writer.Status().Consensus; !s.Overloaded || s.Queue.Waiting < 80 || s.Queue.Delay < 5*time.Second {
					t.Errorf("overloaded: %v, %+v", s.Overloaded, s.Queue)
				}
				if written := stop(); written < 50 {
					t.Errorf("%d writes, where the links carry 70", written)
				}
			})
		})
	}
}

func TestShardMovesBesideBulkWriter(t *testing.T) {
	withNarrowLinks(t, func(t *testing.T, c *kithtest.Cluster) {
		from, to := sim.NodeByRole(t, c, "follower"), sim.AwaitLeader(t, c)
		started := make(chan error, 2)
		own := func(ctx context.Context, s *shard.Shard) error {
			j, err := shard.OpenJournal(ctx, s, func(last *string, event string) { *last = event })
			if err == nil {
				err = j.Append(ctx, strings.Repeat("x", bulkBytes))
			}
			started <- err
			<-s.Draining()
			return nil
		}

		first, stopFirst := context.WithCancel(t.Context())
		go from.Shards("set", 1).Run(first, own)
		<-started
		go to.Shards("set", 1).Run(t.Context(), own)
		defer startCallers(t, time.Minute, bulkWrite(to))()
		time.Sleep(2 * time.Second)

		began := time.Now()
		stopFirst()
		if err := <-started; err != nil || time.Since(began) > 4*time.Second {
			t.Errorf("the move took %v: %v", time.Since(began), err)
		}
	})
}

// Each kind of work has a capacity of ten calls per second, and gets 100. The callers announce no
// deadline, so a queue may lose three of their time-outs until it has learned it.
func TestRetriesKeepThroughput(t *testing.T) {
	for _, kind := range []string{"writes", "functions", "calls by key"} {
		t.Run(kind, func(t *testing.T) {
			withNarrowLinks(t, func(t *testing.T, c *kithtest.Cluster) {
				caller := sim.NodeByRole(t, c, "follower")
				call := bulkWrite(caller)
				switch kind {
				case "functions":
					call = slowFunction(t, caller, sim.AwaitLeader(t, c))
				case "calls by key":
					call = slowShard(t, caller, sim.AwaitLeader(t, c))
				}

				var steady atomic.Int64
				stop := startCallers(t, time.Second, func(ctx context.Context) error {
					err := call(ctx)
					if err == nil {
						steady.Add(1)
					}
					return err
				})
				time.Sleep(5 * time.Second)
				steady.Store(0)
				patient := make(chan error)
				go func() { patient <- call(sim.WithTimeout(t, 4*time.Second)) }()
				time.Sleep(5 * time.Second)

				if successes, err := stop(), <-patient; successes < 60 || steady.Load() < 40 || err != nil {
					t.Errorf("%d of 100 possible calls succeed, and %d of the last 50; a patient one: %v", successes, steady.Load(), err)
				}
				if err := call(sim.WithTimeout(t, time.Second)); err != nil {
					t.Errorf("after the load: %v", err)
				}
			})
		})
	}
}

func slowHandler(context.Context, transport.Message) (transport.Message, error) {
	time.Sleep(100 * time.Millisecond)
	return transport.Message{}, nil
}

func slowShard(t *testing.T, caller, owner *kith.Node) func(context.Context) error {
	serving := make(chan struct{})
	owned := owner.Shards("slow", 1, shard.HandlerOptions(transport.Concurrency(1)))
	go owned.Run(t.Context(), func(_ context.Context, s *shard.Shard) error {
		s.Handle(slowHandler)
		close(serving)
		<-s.Draining()
		return nil
	})
	<-serving

	set := caller.Shards("slow", 1)
	return func(ctx context.Context) error {
		_, err := set.Call(ctx, "key", nil)
		return err
	}
}

func slowFunction(t *testing.T, caller, server *kith.Node) func(context.Context) error {
	if err := server.Handle("slow", slowHandler, transport.Concurrency(1)); err != nil {
		t.Fatal(err)
	}

	return func(ctx context.Context) error {
		_, err := caller.Request(ctx, server.Name(), "slow", nil)
		return err
	}
}

func TestWithdrawnWritesAreNotDone(t *testing.T) {
	withNarrowLinks(t, func(t *testing.T, c *kithtest.Cluster) {
		n, errs := sim.NodeByRole(t, c, "follower"), make([]error, 30)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() {
				_, errs[i] = n.KV().Set(sim.WithTimeout(t, time.Second), fmt.Sprint(i), sim.RandomBytes(bulkBytes))
			})
		}
		wg.Wait()
		time.Sleep(3 * time.Second)

		var withdrawn uint64
		for i, err := range errs {
			if err != nil && outcome.Of(err) == outcome.NotDone {
				withdrawn++
				if _, err := n.KV().Get(t.Context(), fmt.Sprint(i)); !errors.Is(err, kv.ErrNotFound) {
					t.Errorf("write %d is not done, and its key gives %v", i, err)
				}
			}
		}
		if dropped := n.Status().Consensus.Queue.Dropped; withdrawn < 10 || dropped != withdrawn {
			t.Errorf("%d writes are not done, and %d count as dropped", withdrawn, dropped)
		}
	})
}
