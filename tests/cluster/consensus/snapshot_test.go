package consensus_test

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// A node that needs older entries than the log still has receives a snapshot.
func TestCatchUpBySnapshot(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 4, kithtest.Options{SnapshotBytes: 16 << 10}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for _, away := range []string{"charlie", "delta"} { // a voter and a learner
			sim.MustSet(t, c.Node("alpha"), "k/before", away)
			c.Kill(away)
			for i := range 300 {
				sim.MustSet(t, c.Node("alpha"), fmt.Sprintf("k/%03d", i), strings.Repeat(away, 100))
			}
			c.Await("alpha and bravo to have snapshots", func() bool {
				return c.Node("alpha").Status().Consensus.SnapshotIndex > 200 && c.Node("bravo").Status().Consensus.SnapshotIndex > 200
			})
			back := c.Restart(away)
			sim.AwaitReady(t, c)
			if got := sim.MustGet(t, back, "k/299"); got != strings.Repeat(away, 100) {
				t.Errorf("%s reads %.20q", away, got)
			}
			page, err := back.KV().Stale().List(t.Context(), "k/")
			want, _ := c.Node("alpha").KV().List(t.Context(), "k/")
			if err != nil || len(page.Entries) != len(want.Entries) {
				t.Errorf("%s holds %d keys of %d, %v", away, len(page.Entries), len(want.Entries), err)
			}
			sim.MustSet(t, back, "k/after", "x")
		}
	})
}

// A new member can begin with a snapshot that was written before it joined. The leader does not write a new one for it.
func TestNewMemberBeginsWithOlderSnapshot(t *testing.T) {
	long.Test(t)
	value := strings.Repeat("x", 1000)
	opts := kithtest.Options{SnapshotBytes: 128 << 10, Absent: []string{"delta"}}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha := c.Node("alpha")
		for i := range 150 {
			sim.MustSet(t, alpha, fmt.Sprintf("k/%03d", i), value)
		}
		snapshots := func() (all [3]uint64) {
			for i, name := range kithtest.Names(3) {
				all[i] = c.Node(name).Status().Consensus.SnapshotIndex
			}
			return all
		}
		time.Sleep(3 * time.Second) // none is written in the first two
		before := snapshots()
		if slices.Min(before[:]) < 50 {
			t.Fatalf("the snapshots are of %v", before)
		}
		delta := c.Restart("delta")
		sim.AwaitReady(t, c)
		for range 2 {
			c.Await("delta to have a snapshot of the others", func() bool { return slices.Contains(before[:], delta.Status().Consensus.SnapshotIndex) })
			if got := sim.MustGet(t, delta, "k/149"); got != value {
				t.Errorf("delta reads %.20q", got)
			}
			c.PowerOff("delta")
			delta = c.Restart("delta")
			sim.AwaitReady(t, c)
		}
		if now := snapshots(); now != before {
			t.Errorf("the snapshots were of %v, and are of %v", before, now)
		}
		if err := alpha.EditPeers(t.Context(), func(list *peers.Peers) error { return list.Remove("bravo") }); err != nil {
			t.Fatal(err)
		}
		c.Kill("bravo")
		sim.AwaitVoters(t, c, "alpha", "charlie", "delta")
		sim.CheckCluster(t, c)
	})
}

// The log of a large state leaves memory before a snapshot has it. A node that needs it gets the
// state even if no other node can write a snapshot, and the log on disk is still complete.
func TestCatchUpAfterLogLeftMemory(t *testing.T) {
	long.Test(t)
	value := strings.Repeat("x", 10<<10)
	kithtest.Virtual(t, 3, kithtest.Options{SnapshotBytes: 1 << 20}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		lead := sim.AwaitLeader(t, c)
		away := sim.OtherNodes(c, lead)[0].Name()
		c.Kill(away)
		time.Sleep(3 * time.Second)

		for i := range 70 {
			sim.MustSet(t, lead, fmt.Sprint("k/", i), value)
		}
		time.Sleep(time.Second)
		if index := lead.Status().Consensus.SnapshotIndex; index != 0 {
			t.Fatalf("there is a snapshot of %d already", index)
		}

		for _, n := range c.Nodes() {
			c.Disk(n.Name()).OnOp(func(op memdisk.Op) error {
				if op.Kind == memdisk.Create && strings.Contains(op.Path, "/snapshots/") {
					return syscall.ENOSPC
				}
				return nil
			})
		}

		back := c.Restart(away)
		sim.AwaitReady(t, c)
		c.Await("a snapshot from the leader", func() bool { return back.Status().Consensus.SnapshotIndex > 70 })

		for _, name := range kithtest.Names(3) {
			c.PowerOff(name)
		}
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}
		sim.AwaitReady(t, c)
		for _, n := range c.Nodes() {
			if sim.MustGet(t, n, "k/0") != value || sim.MustGet(t, n, "k/69") != value {
				t.Errorf("%s has other values", n.Name())
			}
		}
	})
}

// A node catches up with one snapshot while others write several times its size.
func TestCatchUpWithOneSnapshot(t *testing.T) {
	long.Test(t)
	value := sim.RandomBytes(64 << 10)
	opts := kithtest.Options{
		Conditions:    memnet.Conditions{Delay: 80 * time.Millisecond}, // 1.6 MiB/s at most
		SnapshotBytes: 64 << 10,
	}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		lead := sim.AwaitLeader(t, c)
		away := sim.OtherNodes(c, lead)[0].Name()
		c.Kill(away)
		for i := range 16 {
			if _, err := lead.KV().Set(t.Context(), fmt.Sprintf("state/%d", i), value); err != nil {
				t.Fatal(err)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		wg.Go(func() { // 0.5 MiB/s
			for i := 0; ctx.Err() == nil; i++ {
				lead.KV().Set(ctx, fmt.Sprintf("hot/%d", i%10), value[:16<<10])
				time.Sleep(time.Second / 32)
			}
		})
		time.Sleep(time.Second)
		back, sent, was := c.Restart(away), 0, int64(0)
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			for _, m := range lead.Status().Consensus.Members {
				if m.Name == away && m.SnapshotTotal != was {
					if was = m.SnapshotTotal; was > 0 {
						sent++
					}
				}
			}
			ahead, here := lead.Status().Consensus.Applied, back.Status().Consensus
			if here != nil && here.Applied+8 > ahead {
				t.Logf("caught up after %v", time.Since(began))
				break
			}
			if time.Since(began) > 20*time.Second {
				t.Fatalf("not caught up after %v and %d snapshots", time.Since(began), sent)
			}
		}
		if sent != 1 {
			t.Errorf("%d snapshots were sent, want 1", sent)
		}
	})
}

// An interrupted snapshot leaves the receiver's state as it was, and is sent again.
func TestSnapshotInterrupted(t *testing.T) {
	long.Costly(t)
	type scene struct {
		c       *kithtest.Cluster
		sender  *kith.Node
		before  map[string]string // the keys of charlie
		holding func() map[string]string
	}
	for name, cut := range map[string]func(t *testing.T, s *scene){
		"receiver loses power": func(t *testing.T, s *scene) {
			s.c.PowerOff("charlie")
			s.c.Restart("charlie")
		},
		"receiver is killed": func(t *testing.T, s *scene) {
			s.c.Kill("charlie")
			s.c.Restart("charlie")
		},
		"sender loses power": func(t *testing.T, s *scene) {
			s.c.PowerOff(s.sender.Name())
			s.c.Restart(s.sender.Name())
		},
		"sender is killed": func(t *testing.T, s *scene) {
			s.c.Kill(s.sender.Name())
			s.c.Restart(s.sender.Name())
		},
		"connection is cut": func(t *testing.T, s *scene) {
			s.c.Partition([]string{"charlie"})
			time.Sleep(time.Minute) // for both sides to time out
			if got := s.holding(); !maps.Equal(got, s.before) {
				t.Errorf("after a partial snapshot charlie has %d keys, before it had %d", len(got), len(s.before))
			}
			s.c.Heal()
		},
		"receiver's disk fills up": func(t *testing.T, s *scene) {
			var failed atomic.Bool
			s.c.Disk("charlie").OnOp(func(op memdisk.Op) error {
				if op.Kind == memdisk.Write && strings.Contains(op.Path, "/snapshots/") && failed.CompareAndSwap(false, true) {
					return syscall.ENOSPC
				}
				return nil
			})
			s.c.Await("the disk to be full", failed.Load)
		},
	} {
		t.Run(name, func(t *testing.T) {
			opts := kithtest.Options{
				Conditions:    memnet.Conditions{Delay: 20 * time.Millisecond},
				SnapshotBytes: 1 << 20,
			}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				for i := range 10 {
					sim.MustSet(t, c.Node("alpha"), fmt.Sprintf("k/%02d", i), "before")
				}
				sim.AwaitReady(t, c)
				s := &scene{c: c, before: sim.LocalKeys(t, c.Node("charlie"), "k/")}
				s.holding = func() map[string]string { return sim.LocalKeys(t, c.Node("charlie"), "k/") }
				c.Kill("charlie")
				var wg sync.WaitGroup
				for i := range 30 {
					wg.Go(func() {
						if _, err := c.Node("alpha").KV().Set(t.Context(), fmt.Sprintf("k/%02d", i), sim.RandomBytes(100<<10)); err != nil {
							t.Errorf("write: %v", err)
						}
					})
				}
				wg.Wait()
				want := sim.LocalKeys(t, c.Node("alpha"), "k/")
				c.Await("snapshots on the other nodes", func() bool {
					for _, n := range c.Nodes() {
						if n.Status().Consensus.SnapshotBytes < 2<<20 {
							return false
						}
					}
					return true
				})
				c.Restart("charlie")
				c.Await("half a snapshot to be sent", func() bool {
					for _, n := range c.Nodes() {
						for _, m := range n.Status().Consensus.Members {
							if m.SnapshotTotal > 0 && m.SnapshotSent > m.SnapshotTotal/4 && m.SnapshotSent < m.SnapshotTotal*3/4 {
								s.sender = n
								return true
							}
						}
					}
					return false
				})
				if got := s.holding(); !maps.Equal(got, s.before) {
					t.Errorf("during the transfer charlie has %d keys, before it had %d", len(got), len(s.before))
				}
				cut(t, s)
				sim.CheckCluster(t, c)
				if got := s.holding(); !maps.Equal(got, want) {
					t.Errorf("charlie has %d keys, the others %d", len(got), len(want))
				}
				c.PowerOff("charlie") // the received snapshot must be durable
				c.Restart("charlie")
				sim.CheckCluster(t, c)
				if got := s.holding(); !maps.Equal(got, want) {
					t.Errorf("after a power loss charlie has %d keys, the others %d", len(got), len(want))
				}
				checkNoPartialSnapshots(t, c.Disk("charlie"), c.Node("charlie").Status().Dir)
			})
		})
	}
}

// checkNoPartialSnapshots checks that a state directory contains complete snapshots only.
func checkNoPartialSnapshots(t *testing.T, d *memdisk.Disk, dir string) {
	t.Helper()
	names, err := d.Mount().List(filepath.Join(dir, "snapshots"))
	if err != nil || len(names) == 0 {
		t.Errorf("snapshots: %q, %v", names, err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".snap") {
			t.Errorf("partial snapshot %s is left", name)
		}
	}
}

// The sender only waits for the answer, so no write shows it that the connection is dead.
func TestReceiverLosesPowerAfterLastChunk(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{SnapshotBytes: 16 << 10}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		name := sim.NodeByRole(t, c, "follower").Name()
		c.Kill(name)
		time.Sleep(5 * time.Second)
		for range 30 {
			sim.MustSet(t, c.Nodes()[0], "k", string(sim.RandomBytes(4<<10)))
			time.Sleep(100 * time.Millisecond)
		}

		var storing atomic.Bool
		c.Disk(name).OnOp(func(op memdisk.Op) error {
			if op.Kind == memdisk.Sync && strings.Contains(op.Path, "/snapshots/") && storing.CompareAndSwap(false, true) {
				time.Sleep(time.Second)
			}
			return nil
		})
		c.Restart(name)
		c.Await("the snapshot has arrived", storing.Load)
		c.PowerOff(name)

		if err := c.Restart(name).Ready(sim.WithTimeout(t, 15*time.Second)); err != nil {
			t.Error(err)
		}
	})
}
