package setup_test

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
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

// withNodes runs fn with n ready nodes.
func withNodes(t *testing.T, n int, fn func(t *testing.T, c *kithtest.Cluster)) {
	kithtest.Virtual(t, n, kithtest.Options{Conditions: sim.LAN, Patience: 2 * time.Minute}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(time.Second) // the first list follows the first leader
		fn(t, c)
	})
}

// runWork gives each node shards that save their state when they drain. It returns how many shards
// delta owns, and how many could not save.
func runWork(t *testing.T, c *kithtest.Cluster) (owned, unsaved *atomic.Int32) {
	owned, unsaved = new(atomic.Int32), new(atomic.Int32)
	var workers sync.WaitGroup
	t.Cleanup(workers.Wait)

	for _, node := range c.Nodes() {
		workers.Go(func() {
			_ = node.Shards("tenants", 8).Run(t.Context(), func(ctx context.Context, s *shard.Shard) error {
				if node.Name() == "delta" {
					owned.Add(1)
					defer owned.Add(-1)
				}
				<-s.Draining()
				time.Sleep(time.Second)
				_, err := node.KV().Set(ctx, fmt.Sprint("tenants/", s.Index()), nil, kv.IfHeld(s))
				if err != nil {
					unsaved.Add(1)
				}
				return err
			})
		})
	}
	c.Await("delta has its share", func() bool { return owned.Load() == 2 })
	return owned, unsaved
}

func TestRemovalIsPlannedStop(t *testing.T) {
	long.Test(t)
	for name, remove := range map[string]func(*testing.T, *kithtest.Cluster){
		"by a command": func(t *testing.T, c *kithtest.Cluster) { removePeer(t, c.Node("alpha"), "delta") },
		"by the lists": func(t *testing.T, c *kithtest.Cluster) {
			setOnAll(t, c, sim.Sublist(c.Peers(), kithtest.Names(3)...))
			alpha := c.Node("alpha")
			c.Await("the notice", func() bool { return reportsText(alpha, "to end the wait, run `kith peers remove delta`") })
			if time.Sleep(80 * time.Second); !sim.IsListed(alpha, "delta") || len(alpha.Status().Findings) > 0 {
				t.Errorf("during the wait: %v", alpha.Status().Findings)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withNodes(t, 4, func(t *testing.T, c *kithtest.Cluster) {
				alpha, delta := c.Node("alpha"), c.Node("delta")
				owned, unsaved := runWork(t, c)

				// The holder still has its lock while it stops.
				held, stopped := sim.MustAcquire(t, delta, "job"), make(chan error, 1)
				context.AfterFunc(held.Context(), func() {
					time.Sleep(time.Second)
					_, err := delta.KV().Set(t.Context(), "job", nil, kv.IfHeld(held))
					stopped <- errors.Join(err, held.Release(t.Context()))
				})

				remove(t, c)
				c.Await("the removal", func() bool { return !sim.IsListed(alpha, "delta") })
				if err, cause := <-stopped, context.Cause(held.Context()); err != nil || !errors.Is(cause, lock.ErrRevoked) {
					t.Errorf("the holder was stopped by %v, with the result %v", cause, err)
				}
				if owned.Load() > 0 || unsaved.Load() > 0 {
					t.Errorf("delta owns %d shards, and %d could not save their state", owned.Load(), unsaved.Load())
				}

				time.Sleep(5 * time.Second)
				if drained, _ := alpha.DrainedNodes(); len(drained) > 0 || reportsText(alpha, "dying") {
					t.Errorf("%v are drained, and the findings are %v", drained, alpha.Status().Findings)
				}
			})
		})
	}
}

func TestRemovalWaitIsLimited(t *testing.T) {
	withNodes(t, 5, func(t *testing.T, c *kithtest.Cluster) {
		sim.HoldLocks(t, c) // no holder releases its lock
		took := func(ctx context.Context, name string) time.Duration {
			began := time.Now()
			sim.Must(t, c.Node("alpha").EditPeers(ctx, func(l *peers.Peers) error { return l.Remove(name) }))
			return time.Since(began).Truncate(time.Second)
		}

		sim.Must(t, c.Node("alpha").TransferLeader(t.Context(), "alpha"))
		c.PowerOff("echo")
		if d := took(t.Context(), "echo"); d > time.Second {
			t.Errorf("a silent node took %v", d)
		}
		if d := took(sim.WithTimeout(t, 3*time.Second), "delta"); d != 2*time.Second {
			t.Errorf("with a deadline, a running node took %v", d)
		}
		if d := took(t.Context(), "charlie"); d != 15*time.Second {
			t.Errorf("a running node took %v", d)
		}
	})
}

func TestHolderRemovesItsOwnNode(t *testing.T) {
	withNodes(t, 4, func(t *testing.T, c *kithtest.Cluster) {
		ctx, cancel := context.WithTimeout(sim.MustAcquire(t, c.Node("delta"), "job").Context(), 3*time.Second)
		defer cancel()
		sim.Must(t, c.Node("delta").EditPeers(ctx, func(l *peers.Peers) error { return l.Remove("delta") }))
	})
}

// The deletion of all keys neither undoes a command nor ends a removal.
func TestClearKeepsCount(t *testing.T) {
	long.Test(t)
	withNodes(t, 5, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		removePeer(t, alpha, "echo")
		setOnAll(t, c, sim.Sublist(c.Peers(), "alpha", "bravo", "charlie", "echo"))
		c.Await("the notice", func() bool { return reportsText(alpha, "most lists omit delta") })
		time.Sleep(10 * time.Second)

		_, _, err := alpha.KV().DeletePrefix(t.Context(), "")
		sim.Must(t, err)
		c.Await("delta leaves", func() bool { return !sim.IsListed(alpha, "delta") })
		if sim.IsListed(alpha, "echo") {
			t.Error("echo is back")
		}
	})
}

// A change that the cluster cannot store becomes a finding, and applies when it can.
func TestFailingChangeIsReported(t *testing.T) {
	withNodes(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		alpha, list := c.Node("alpha"), c.Peers()
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{ValueBytes: 1 << 10}))
		list.Info = make(map[string]any)
		for i := range 100 {
			list.Info[fmt.Sprint("key", i)] = i
		}

		setOnAll(t, c, list)
		sim.AwaitProblem(t, c, alpha, "keeps failing", "value_bytes")
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{}))
		c.Await("the change", func() bool { return len(alpha.Peers().Info) == 100 && alpha.Status().Healthy() })
	})
}

// The largest valid list fits, although it has only characters that JSON usually escapes.
func TestLargestListApplies(t *testing.T) {
	long.Test(t)
	withNodes(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		list := c.Peers()
		list.Info = map[string]any{"notes": strings.Repeat("<", peers.MaxFileSize-1000)}
		setOnAll(t, c, list)
		c.Await("the change", func() bool { return c.Node("alpha").Peers().Info["notes"] != nil })
	})
}

// A tool lists only the nodes that are ready, so each restart drops a node from all lists.
func TestListOfReadyNodes(t *testing.T) {
	long.Test(t)
	var rendered atomic.Pointer[peers.Peers]
	opts := kithtest.Options{Conditions: sim.LAN, Configure: func(_ string, cfg *kith.Config) {
		if list := rendered.Load(); list != nil {
			cfg.Peers = list.Clone()
		}
	}}

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(time.Second)
		for _, name := range kithtest.Names(3) {
			c.Leave(name)
			list := c.Peers()
			sim.Must(t, list.Remove(name))
			rendered.Store(list)
			setOnAll(t, c, list)
			time.Sleep(5 * time.Second)

			sim.StartReady(t, c, name)
			setOnAll(t, c, c.Peers())
		}
		sim.AwaitVotersOf(t, c, kithtest.Names(3)...)
		awaitAllHealthy(c)
	})
}

// The members ask the server when the new node asks them, and not at their next interval.
func TestNewNodeOfServerWritesAtOnce(t *testing.T) {
	long.Test(t)
	var served atomic.Pointer[peers.Peers]
	kithtest.Virtual(t, 4, withListServer(t, 4, served.Load), func(t *testing.T, c *kithtest.Cluster) {
		served.Store(sim.Sublist(c.Peers(), kithtest.Names(3)...))
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}
		sim.AwaitReady(t, c)
		time.Sleep(5 * time.Second)

		served.Store(c.Peers())
		began := time.Now()
		sim.MustSet(t, c.Restart("delta"), "owner", "delta")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the first write took %v", took)
		}
	})
}

func TestForgetAfterBesideServer(t *testing.T) {
	long.Test(t)
	var served atomic.Pointer[peers.Peers]
	opts := withListServer(t, 2, served.Load)
	configure := opts.Configure
	opts.Configure = func(name string, cfg *kith.Config) {
		configure(name, cfg)
		cfg.ForgetAfter = time.Minute
	}

	kithtest.Virtual(t, 2, opts, func(t *testing.T, c *kithtest.Cluster) {
		served.Store(c.Peers())
		alpha := c.Restart("alpha")
		sim.StartReady(t, c, "bravo")
		c.Kill("bravo")
		c.Await("bravo is forgotten", func() bool { return !sim.IsListed(alpha, "bravo") })
		if time.Sleep(3 * time.Minute); sim.IsListed(alpha, "bravo") {
			t.Error("the server has listed bravo again")
		}
	})
}
