package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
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
	"github.com/kith-go/kith/tests/sim"
)

// fillDisk makes the creation of files fail with ENOSPC until free is called. Existing files can still be written.
func fillDisk(d *memdisk.Disk) (free func()) {
	d.OnOp(func(op memdisk.Op) error {
		if op.Kind == memdisk.Create {
			return &os.PathError{Op: "create", Path: op.Path, Err: syscall.ENOSPC}
		}
		return nil
	})
	return func() { d.OnOp(nil) }
}

// A node with a full disk waits and reports that, while the others go on. It catches up when there is space.
func TestDiskFull(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				victim := sim.NodeByRole(t, c, role)
				writer := sim.OtherNodes(c, victim)[0]
				free := fillDisk(c.Disk(victim.Name()))
				want := make(map[string]string)
				for i := range 20 {
					key, value := fmt.Sprintf("bulk/%02d", i), string(sim.RandomBytes(100<<10))
					sim.MustSet(t, writer, key, value)
					want[key] = value
				}
				sim.AwaitProblem(t, c, victim, "no space left", "/"+victim.Name()+"/log", "retrying")
				if took := sim.WriteLatency(t, writer); took > time.Second {
					t.Errorf("with one disk full a write took %v", took)
				}
				time.Sleep(2 * time.Second) // a leader works on until it hands over
				if now := writer.Status().Consensus.Leader; now == victim.Name() || now == "" {
					t.Errorf("the leader is %q while the disk of %s is full", now, victim.Name())
				}
				_, err := victim.KV().Set(sim.WithTimeout(t, 5*time.Second), "late", nil)
				if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "space") {
					t.Errorf("a write on the node with the full disk: %v", err)
				}
				// A follower is also killed while it waits.
				if role == "follower" {
					c.Kill(victim.Name())
					free()
					victim = c.Restart(victim.Name())
				} else {
					free()
				}
				sim.CheckCluster(t, c)
				if got := sim.LocalKeys(t, victim, "bulk/"); !maps.Equal(got, want) {
					t.Errorf("%s has %d of %d keys", victim.Name(), len(got), len(want))
				}
				c.Await("the problem to end", func() bool { return victim.Status().Healthy() })
			})
		})
	}
}

// With all disks full no write is acknowledged and none is lost. When there is space writes go on.
func TestAllDisksFull(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		var frees []func()
		for _, n := range c.Nodes() {
			frees = append(frees, fillDisk(c.Disk(n.Name())))
		}
		alpha := c.Node("alpha")
		acknowledged := make(map[string]string)
		for i := 0; ; i++ {
			key, value := fmt.Sprintf("bulk/%02d", i), string(sim.RandomBytes(100<<10))
			_, err := alpha.KV().Set(sim.WithTimeout(t, 5*time.Second), key, []byte(value))
			if err != nil {
				if !errors.Is(err, context.DeadlineExceeded) || kith.OutcomeOf(err) == kith.Done {
					t.Errorf("write to full disks: %v", err)
				}
				break
			}
			acknowledged[key] = value
			if i > 50 {
				t.Fatal("5 MB were written to full disks")
			}
		}
		for _, n := range c.Nodes() {
			sim.AwaitProblem(t, c, n, "no space")
		}
		for _, free := range frees {
			free()
		}
		sim.CheckCluster(t, c)
		for _, n := range c.Nodes() {
			got := sim.LocalKeys(t, n, "bulk/")
			for key, value := range acknowledged {
				if got[key] != value {
					t.Errorf("%s lost the acknowledged key %s", n.Name(), key)
				}
			}
		}
	})
}

// Disks that were full for a while do not delay the election of a leader.
func TestElectionAfterFullDisks(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		writer := sim.NodeByRole(t, c, "leader")
		var frees []func()
		for _, n := range sim.OtherNodes(c, writer) {
			frees = append(frees, fillDisk(c.Disk(n.Name())))
		}
		for i := 0; i < 50 && writer.Status().Consensus.Leader != ""; i++ {
			writer.KV().Set(sim.WithTimeout(t, time.Second), "bulk", sim.RandomBytes(100<<10))
		}
		time.Sleep(10 * time.Second)
		for _, free := range frees {
			free()
		}
		if took := sim.WriteLatency(t, writer); took > 2*time.Second {
			t.Errorf("after the disks had room again a write took %v", took)
		}
	})
}

// A node that runs out of space or file descriptors reports what it waits for and recovers by itself, also while it
// starts.
func TestRecoversFromShortages(t *testing.T) {
	long.Test(t)
	for _, no := range []syscall.Errno{syscall.EMFILE, syscall.ENOSPC} {
		t.Run(no.Error(), func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{SnapshotBytes: 1 << 20}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				victim := c.Node("charlie")
				want := make(map[string]string)
				load := func() {
					for range 6 {
						key, value := fmt.Sprintf("bulk/%02d", len(want)), string(sim.RandomBytes(100<<10))
						sim.MustSet(t, c.Node("alpha"), key, value)
						want[key] = value
					}
				}
				var mu sync.Mutex // guards the variables below and blocked
				chance, rate := rand.New(rand.NewPCG(uint64(no), 1)), 0.0
				fail := func(r float64) {
					mu.Lock()
					defer mu.Unlock()
					rate = r
				}
				c.Disk("charlie").OnOp(func(op memdisk.Op) error {
					mu.Lock()
					defer mu.Unlock()
					short := op.Kind == memdisk.Create || op.Kind == memdisk.Open || op.Kind == memdisk.SyncDir
					if no == syscall.ENOSPC {
						short = op.Kind == memdisk.Create || op.Kind == memdisk.Write || op.Kind == memdisk.Sync
					}
					if short && chance.Float64() < rate {
						return &os.PathError{Op: "use", Path: op.Path, Err: no}
					}
					return nil
				})
				fail(0.5) // as if another program competed
				load()
				fail(1)
				load()
				sim.AwaitProblem(t, c, victim, no.Error(), "retrying")
				fail(0)
				sim.CheckCluster(t, c)
				c.Await("the problem to end", func() bool { return victim.Status().Healthy() })

				// The node starts during a shortage.
				c.Kill("charlie")
				fail(0)
				dir := "/log"
				blocked := true
				c.Disk("charlie").OnOp(func(op memdisk.Op) error {
					mu.Lock()
					defer mu.Unlock()
					if blocked && strings.Contains(op.Path, dir) && op.Kind != memdisk.Read {
						return &os.PathError{Op: "use", Path: op.Path, Err: no}
					}
					return nil
				})
				victim = c.Restart("charlie")
				load()
				sim.AwaitProblem(t, c, victim, no.Error(), "retrying")
				mu.Lock()
				blocked = false
				mu.Unlock()
				sim.CheckCluster(t, c)
				if got := sim.LocalKeys(t, victim, "bulk/"); len(got) != len(want) {
					t.Errorf("charlie has %d of %d keys", len(got), len(want))
				}
				c.Await("the problem to end", func() bool { return victim.Status().Healthy() })
			})
		})
	}
}

// A node whose fsync fails leaves consensus and returns as a new member. The others go on, and lose nothing in a power
// loss (S3, S4).
func TestFsyncFails(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				victim := sim.NodeByRole(t, c, role)
				left := sim.OtherNodes(c, victim)
				sim.MustSet(t, victim, "before", "x")
				session := sim.SetEphemeral(t, victim, "mine")
				time.Sleep(time.Second)
				before := victim.Status().Consensus.RaftID
				failSync(c, victim.Name())
				if took := sim.WriteLatency(t, left[0]); took > 3*time.Second {
					t.Errorf("the write during the failure took %v", took)
				}
				<-session.Done()
				if cause := context.Cause(session); !errors.Is(cause, kith.ErrStateLost) || !errors.Is(cause, syscall.EIO) {
					t.Errorf("the session has ended with %v", cause)
				}
				awaitReturn(t, c, victim.Name(), before)
				c.Await("the ephemeral key to be deleted", func() bool { return !sim.KeyExists(t, left[0], "mine") })
				sim.SetEphemeral(t, victim, "mine")
				sim.MustSet(t, left[0], "after", "y")
				for _, name := range kithtest.Names(3) {
					c.PowerOff(name)
				}
				for _, name := range kithtest.Names(3) {
					c.Restart(name)
				}
				for _, n := range c.Nodes() {
					if sim.MustGet(t, n, "before") != "x" || sim.MustGet(t, n, "after") != "y" {
						t.Errorf("%s lost acknowledged writes", n.Name())
					}
				}
			})
		})
	}
}

// A disk that becomes read-only keeps the node out of consensus. When that is repaired, the node returns by itself.
func TestReadOnlyDisk(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		var repaired atomic.Bool
		c.Disk("bravo").OnOp(func(op memdisk.Op) error {
			if op.Kind.Changes() && !repaired.Load() {
				return syscall.EROFS
			}
			return nil
		})
		sim.MustSet(t, c.Node("alpha"), "k", "v")
		bravo := c.Node("bravo")
		sim.AwaitProblem(t, c, bravo, "takes no part in consensus", "read-only")
		time.Sleep(10 * time.Minute)
		_, err := bravo.KV().Get(t.Context(), "k")
		sim.CheckError(t, "a read", err, kith.NotDone, kith.ErrStateLost)
		sim.MustSet(t, c.Node("alpha"), "k", "w")
		repaired.Store(true)
		awaitReturn(t, c, "bravo", 3)
	})
}

// failSync makes the next fsync of a node's log fail.
func failSync(c *kithtest.Cluster, name string) {
	var failed atomic.Bool
	c.Disk(name).OnOp(func(op memdisk.Op) error {
		if op.Kind == memdisk.Sync && strings.HasSuffix(op.Path, ".wal") && failed.CompareAndSwap(false, true) {
			return syscall.EIO
		}
		return nil
	})
}
