package operations_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// All calls on a closed node fail with ErrClosed, also those that were waiting when it was closed.
func TestClosedNode(t *testing.T) {
	for name, tc := range map[string]struct {
		absent  []string
		prepare func(t *testing.T, c *kithtest.Cluster)
	}{
		"before bootstrap": {[]string{"charlie"}, func(*testing.T, *kithtest.Cluster) {}},
		"cut off": {nil, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sim.MustSet(t, c.Node("alpha"), "k", "v")
			c.Partition([]string{"alpha"})
		}},
		"no majority": {nil, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sim.MustSet(t, c.Node("alpha"), "k", "v")
			c.Kill("bravo")
			c.Kill("charlie")
			time.Sleep(time.Minute)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Absent: tc.absent}, func(t *testing.T, c *kithtest.Cluster) {
				tc.prepare(t, c)
				alpha := c.Node("alpha")
				ends := make(map[string]error)
				var mu sync.Mutex // guards ends
				var wg sync.WaitGroup
				for what, call := range allCalls(alpha) {
					wg.Go(func() {
						err := call(context.Background())
						mu.Lock()
						defer mu.Unlock()
						ends[what] = err
					})
				}
				time.Sleep(time.Second)
				mu.Lock()
				early := maps.Clone(ends)
				mu.Unlock()
				for what, err := range early {
					t.Errorf("%s returned before Close: %v", what, err)
				}
				began := time.Now()
				alpha.Close()
				wg.Wait()
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("Close and the end of all calls took %v", took)
				}
				for what, err := range ends {
					if !errors.Is(err, kith.ErrClosed) {
						t.Errorf("%s, waiting at Close: %v", what, err)
					}
					if !slices.Contains(writeCalls, what) && kith.OutcomeOf(err) != kith.NotDone {
						t.Errorf("%s, which writes nothing: %v", what, err)
					}
				}
				afterwards := allCalls(alpha)
				afterwards["stale get"] = func(ctx context.Context) error { _, err := alpha.KV().Stale().Get(ctx, "k"); return err }
				for what, call := range afterwards {
					sim.CheckError(t, what+" after Close", call(context.Background()), kith.NotDone, kith.ErrClosed)
				}
			})
		})
	}
}

// allCalls returns one call of each kind that needs the cluster, by name.
func allCalls(n *kith.Node) map[string]func(ctx context.Context) error {
	keys, event, l, g := n.KV(), n.Event("event"), n.Lock("lock"), n.Group("group")
	last := func(stream func(yield func(kv.Change, error) bool)) (err error) {
		for _, err = range stream {
		}
		return err
	}
	return map[string]func(ctx context.Context) error{
		"ready":         func(ctx context.Context) error { return n.Ready(ctx) },
		"get":           func(ctx context.Context) error { _, err := keys.Get(ctx, "k"); return err },
		"list":          func(ctx context.Context) error { _, err := keys.List(ctx, "k"); return err },
		"set":           func(ctx context.Context) error { _, err := keys.Set(ctx, "set", nil); return err },
		"set ephemeral": func(ctx context.Context) error { _, err := keys.Set(ctx, "eph", nil, kv.Ephemeral()); return err },
		"delete":        func(ctx context.Context) error { _, err := keys.Delete(ctx, "delete"); return err },
		"delete prefix": func(ctx context.Context) error { _, _, err := keys.DeletePrefix(ctx, "delete"); return err },
		"transaction": func(ctx context.Context) error {
			_, err := keys.Commit(ctx, kv.Txn().Then(kv.OpSet("txn", nil)))
			return err
		},
		"fire":       func(ctx context.Context) error { _, err := event.Fire(ctx); return err },
		"event":      func(ctx context.Context) error { _, err := event.Revision(ctx); return err },
		"event wait": func(ctx context.Context) error { _, err := event.Wait(ctx, 1<<40); return err },
		"wait":       func(ctx context.Context) error { _, err := keys.WaitChange(ctx, "k", 0); return err },
		"watch":      func(ctx context.Context) error { return last(keys.Watch(ctx, "k", 0)) },
		"watch key":  func(ctx context.Context) error { return last(keys.WatchKey(ctx, "k", 0)) },
		"all": func(ctx context.Context) (err error) {
			for _, err = range keys.All(ctx, "k") {
			}
			return err
		},
		"typed": func(ctx context.Context) error {
			_, err := kv.Typed(keys, "typed/", kv.Codec[int](nil)).Set(ctx, "k", 1)
			return err
		},
		"acquire":       func(ctx context.Context) error { _, err := l.Acquire(ctx); return err },
		"try acquire":   func(ctx context.Context) error { _, err := l.TryAcquire(ctx); return err },
		"explain":       func(ctx context.Context) error { _, err := l.Explain(ctx); return err },
		"revoke":        func(ctx context.Context) error { return l.Revoke(ctx, 1) },
		"join":          func(ctx context.Context) error { _, err := g.Join(ctx); return err },
		"members":       func(ctx context.Context) error { _, err := g.Members(ctx); return err },
		"leader":        func(ctx context.Context) error { _, err := g.Leader(ctx); return err },
		"revoke member": func(ctx context.Context) error { return g.Revoke(ctx, 1) },
		"lead": func(ctx context.Context) error {
			return n.Group("led").Lead(ctx, 1, func(context.Context) error { return nil })
		},
		"watch group": func(ctx context.Context) (err error) {
			for _, err = range g.Watch(ctx) {
			}
			return err
		},
	}
}

// writeCalls are the names of those in allCalls that write.
var writeCalls = []string{"set", "set ephemeral", "delete", "delete prefix", "transaction", "fire", "typed", "revoke", "revoke member"}

func TestCloseAndLeave(t *testing.T) {
	c := kithtest.Start(t, 3, kithtest.Options{})
	c.AwaitAlive()
	alpha := c.Node("alpha")
	var ended []error
	done := make(chan error, 2)
	go func() {
		var last error
		for _, last = range alpha.WatchMembers(context.Background()) {
		}
		done <- last
	}()
	go func() {
		var last error
		for _, last = range alpha.WatchPeers(context.Background()) {
		}
		done <- last
	}()
	if err := alpha.Close(); err != nil {
		t.Errorf("Close: %v", err)
	}
	if err := alpha.Close(); err != nil {
		t.Errorf("second Close: %v", err)
	}
	for range 2 {
		ended = append(ended, <-done)
	}
	for _, err := range ended {
		if err == nil || !errors.Is(err, kith.ErrClosed) {
			t.Errorf("a watch ended with %v", err)
		}
	}
	if cause := context.Cause(alpha.Context()); !errors.Is(cause, kith.ErrClosed) {
		t.Errorf("the context ended with %v", cause)
	}
	for what, err := range map[string]error{
		"Leave":    alpha.Leave(t.Context()),
		"SetPeers": alpha.SetPeers(t.Context(), c.Peers()),
	} {
		if !errors.Is(err, kith.ErrClosed) {
			t.Errorf("%s after Close: %v", what, err)
		}
	}
	alpha.Status() // must not panic
	alpha.Members()
	c.Leave("charlie")
	sim.AwaitView(t, c.Node("bravo"), "charlie to leave", func(v membership.View) bool {
		m, _ := v.Find("charlie") // see TestLeaveWhileJoining
		return m.Status == membership.StatusLeft || m.Status == membership.StatusFailed
	})
}

// Close returns at any moment of a change of the peers list.
func TestCloseDuringPeersChange(t *testing.T) {
	long.Test(t)
	for i := range 10 {
		kithtest.Virtual(t, 3, kithtest.Options{Seed: uint64(i)}, func(t *testing.T, c *kithtest.Cluster) {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			list := c.Peers()
			list.Update("alpha", func(p *peers.Peer) { p.Port = 9000 })
			alpha := c.Node("alpha")
			moved := make(chan error)
			go func() { moved <- alpha.SetPeers(t.Context(), list) }()
			time.Sleep(time.Duration(i) * 50 * time.Millisecond)
			c.Kill("alpha")
			<-moved
		})
	}
}

// A leader transfers its leadership before it leaves.
func TestLeaveTransfersLeadership(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		old := sim.AwaitLeader(t, c)
		left := sim.OtherNodes(c, old)
		writing, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var longest time.Duration
		wg.Go(func() {
			for writing.Err() == nil {
				began := time.Now()
				sim.MustSet(t, left[0], "k", "v")
				longest = max(longest, time.Since(began))
				time.Sleep(time.Millisecond)
			}
		})
		c.Leave(old.Name())
		stop()
		wg.Wait()
		if longest > 100*time.Millisecond {
			t.Errorf("a write took %v while the leader left", longest)
		}
		sim.MustSet(t, left[1], "k", "w")
	})
}

// A node that leaves completes the requests that its handlers have begun, and refuses new ones as not done.
func TestLeaveFinishesRequests(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leaving := sim.AwaitLeader(t, c)
		caller, other := sim.OtherNodes(c, leaving)[0], sim.OtherNodes(c, leaving)[1]
		began := make(chan struct{})
		handler := func(ctx context.Context, m transport.Message) (transport.Message, error) {
			if string(m.Body) == "slow" {
				close(began)
				time.Sleep(time.Second)
			}
			_, err := leaving.KV().Set(ctx, "done", m.Body)
			return m, err
		}
		if err := leaving.Handle("work", handler); err != nil {
			t.Fatal(err)
		}
		slow := make(chan error, 1)
		go func() {
			_, err := caller.Request(t.Context(), leaving.Name(), "work", []byte("slow"))
			slow <- err
		}()
		<-began
		left := make(chan error, 1)
		go func() { left <- leaving.Leave(t.Context()) }()
		time.Sleep(100 * time.Millisecond)
		_, err := caller.Request(t.Context(), leaving.Name(), "work", nil, transport.FailFast())
		if !errors.Is(err, transport.ErrUnreachable) || kith.OutcomeOf(err) != kith.NotDone {
			t.Errorf("a new request: %v", err)
		}
		if err := <-slow; err != nil {
			t.Errorf("a request that had begun: %v", err)
		}
		if err := <-left; err != nil {
			t.Error(err)
		}
		if got := sim.MustGet(t, other, "done"); got != "slow" {
			t.Errorf("the handler wrote %q", got)
		}
	})
}

// Writes through a node that leaves fail only as not done.
func TestLeaveUnderLoad(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 2, Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		for round := range 3 {
			sim.AwaitReady(t, c)
			leaving := sim.AwaitLeader(t, c)
			if round == 2 {
				leaving = sim.OtherNodes(c, leaving)[0]
			}
			results := make(chan error)
			for i := range 8 {
				go func() {
					for {
						_, err := leaving.KV().Set(t.Context(), fmt.Sprint(i), nil)
						if err != nil {
							results <- err
							return
						}
					}
				}()
			}
			time.Sleep(50 * time.Millisecond)
			c.Leave(leaving.Name())
			for range 8 {
				if err := <-results; !errors.Is(err, kith.ErrClosed) || kith.OutcomeOf(err) != kith.NotDone {
					t.Errorf("round %d: %v", round, err)
				}
			}
			c.Restart(leaving.Name())
		}
	})
}

// A node that leaves does not acquire a lock again that it has just released.
func TestLeavingNodeDoesNotReacquireLock(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leaving, other := c.Node("bravo"), c.Node("charlie")
		held, err := leaving.Lock("k").Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error)
		go func() {
			<-held.Context().Done()
			_, err := leaving.Lock("k").Acquire(t.Context())
			ended <- err
		}()
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			deleted := false
			for ctx.Err() == nil {
				holders := sim.LockQueue(t, other, "k")
				if deleted = deleted || len(holders) == 0; deleted && len(holders) > 0 {
					t.Errorf("the leaving node has the lock again: %v", holders)
				}
				time.Sleep(time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		c.Leave("bravo")
		if err := <-ended; !errors.Is(err, kith.ErrClosed) {
			t.Errorf("the second Acquire: %v", err)
		}
		time.Sleep(time.Second)
		stop()
		wg.Wait()
	})
}

// Leave ends the search for missing peers.
func TestLeaveWhilePeersMissing(t *testing.T) {
	kithtest.Virtual(t, 4, kithtest.Options{Absent: []string{"delta"}}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		c.Leave("bravo")
		c.AwaitSeen("bravo", membership.StatusLeft)
	})
}

// Peers see a node that leaves while it is still joining as left. In rare cases gossip between the others arrives
// late, and they see it as failed.
func TestLeaveWhileJoining(t *testing.T) {
	long.Costly(t)
	failed := 0
	for seed := range uint64(60) {
		opts := kithtest.Options{Seed: seed, Conditions: memnet.Conditions{Delay: 10 * time.Millisecond, Jitter: 40 * time.Millisecond}}
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			for c.Sees("charlie", "alpha") != membership.StatusAlive || c.Sees("charlie", "bravo") != membership.StatusAlive {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(time.Duration(seed%20) * time.Millisecond)
			c.Leave("charlie")
			time.Sleep(5 * time.Second)
			for _, name := range []string{"alpha", "bravo"} {
				if c.Sees(name, "charlie") == membership.StatusFailed {
					failed++
				}
			}
		})
	}
	if failed > 5 {
		t.Errorf("%d of 120 peers see charlie as failed instead of left", failed)
	}
}
