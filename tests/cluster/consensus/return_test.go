package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// voters returns the names of the voters that a node knows, and whether that is all that it knows about members.
func voters(n *kith.Node) (names []string, settled bool) {
	settled = true
	for _, m := range n.Status().Consensus.Members {
		if m.Voter {
			names = append(names, m.Name)
		}
		settled = settled && m.Connected
	}
	slices.Sort(names)
	return names, settled
}

// awaitReturn waits until a node that was member before is a voter with another Raft ID, and nothing remains of the old one.
func awaitReturn(t *testing.T, c *kithtest.Cluster, name string, before uint64) {
	t.Helper()
	c.Await(name+" to return as a new voter", func() bool {
		now := c.Node(name).Status().Consensus.RaftID
		for _, n := range c.Nodes() {
			if names, settled := voters(n); !settled || !slices.Equal(names, kithtest.Names(len(names))) || len(names) != len(c.Nodes()) {
				return false
			}
		}
		return now > before
	})
	sim.CheckCluster(t, c)
	if s := c.Node(name).Status(); !s.Healthy() {
		t.Errorf("%s is back, with problems %q", name, s.Problems)
	}
}

// A voter that was killed and has lost its disk is a voter again without a person, while the others serve (S3).
func TestWipedVoterReturns(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				victim := sim.NodeByRole(t, c, role)
				sim.MustSet(t, victim, "k", "v")
				before := victim.Status().Consensus.RaftID
				sim.WhileServing(t, sim.OtherNodes(c, victim)[0], func() {
					c.Kill(victim.Name())
					c.Wipe(victim.Name())
					c.Restart(victim.Name())
					awaitReturn(t, c, victim.Name(), max(before, 3))
				})
				if got := sim.MustGet(t, c.Node(victim.Name()), "k"); got != "v" {
					t.Errorf("it reads %q", got)
				}
			})
		})
	}
}

// Snapshots that failed while the leader's disk was full do not delay the return of a node long after that.
func TestWipedVoterReturnsAfterFullDisk(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN, SnapshotBytes: 64 << 10}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leader := sim.NodeByRole(t, c, "leader")
		write := func(times int) {
			for range times {
				sim.MustSet(t, leader, "k", string(sim.RandomBytes(32<<10)))
				time.Sleep(300 * time.Millisecond)
			}
		}
		write(20) // so that the log begins with a snapshot
		c.Disk(leader.Name()).OnOp(func(op memdisk.Op) error {
			if op.Kind == memdisk.Create && strings.Contains(op.Path, "/snapshots/") {
				return &os.PathError{Op: "create", Path: op.Path, Err: syscall.ENOSPC}
			}
			return nil
		})
		write(120) // attempts are rare by now
		c.Disk(leader.Name()).OnOp(nil)
		victim := sim.OtherNodes(c, leader)[0]
		c.Kill(victim.Name())
		c.Wipe(victim.Name())
		began := time.Now()
		c.Restart(victim.Name())
		awaitReturn(t, c, victim.Name(), 3)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it votes after %v", took)
		}
	})
}

// All nodes lose power while the cluster shrinks to one voter. Nodes that have lost their votes cannot be candidates, and their logs
// may be longer: so the last voter must remember the new configuration.
func TestPowerLossWhileShrinking(t *testing.T) {
	long.Costly(t)
	for i := range 20 {
		kithtest.Virtual(t, 3, kithtest.Options{Seed: uint64(i), Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sim.SlowSyncs(c, kithtest.Names(3), 50*time.Millisecond)
			ctx, stop := context.WithCancel(t.Context())
			var writers sync.WaitGroup
			for _, n := range c.Nodes() {
				writers.Go(func() {
					for ctx.Err() == nil {
						n.KV().Set(ctx, "k", nil)
						time.Sleep(time.Millisecond)
					}
				})
			}
			remove := func(list *peers.Peers) error { return errors.Join(list.Remove("bravo"), list.Remove("charlie")) }
			if err := c.Node("alpha").EditPeers(t.Context(), remove); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Duration(i) * 40 * time.Millisecond)
			for _, name := range kithtest.Names(3) {
				c.PowerOff(name)
			}
			stop()
			writers.Wait()
			for _, name := range kithtest.Names(3) {
				c.Restart(name)
			}
			if err := c.Node("alpha").Ready(sim.WithTimeout(t, time.Minute)); err != nil {
				t.Errorf("power loss after %d ms: %v", 40*i, err)
			}
		})
	}
}

// A node returns under a new Raft ID, and dials only the first voters, which have gone. The leader knows
// its name as that of the former ID, and must not look for it among all the silent peers.
func TestReturnAmongSilentPeers(t *testing.T) {
	long.Costly(t)
	sim.WithJoiners(t, 1, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
		sim.StartReady(t, c, "bravo", "charlie", "delta")
		sim.Must(t, c.Node("alpha").Retire(t.Context()))
		c.Network().Host(c.Addr("alpha")).PowerOff()

		sim.Must(t, c.Node("bravo").EditPeers(t.Context(), func(list *peers.Peers) (err error) {
			for i := range 20 {
				p := &peers.Peer{Name: fmt.Sprint("silent-", i), PID: uint32(100 + i), Domain: fmt.Sprint("10.9.0.", i+1), Port: 7318}
				c.Network().Host(netip.MustParseAddr(p.Domain)).PowerOff()
				err = errors.Join(err, list.Add(p))
			}
			return err
		}))

		for range 5 {
			time.Sleep(time.Minute)
			c.Kill("delta")
			c.Wipe("delta")
			if err := c.Restart("delta").Ready(sim.WithTimeout(t, 15*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Each voter in turn loses its disk. No Raft ID is used again.
func TestAllDisksReplaced(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.MustSet(t, c.Node("alpha"), "k", "v")
		for i, name := range kithtest.Names(3) {
			c.Kill(name)
			c.Wipe(name)
			c.Restart(name)
			awaitReturn(t, c, name, uint64(3+i))
		}
		if got := sim.MustGet(t, c.Node("alpha"), "k"); got != "v" {
			t.Errorf("alpha reads %q", got)
		}
	})
}

// A node whose log is damaged, or missing, returns as a new member and keeps the old state beside the new one.
func TestDamagedLog(t *testing.T) {
	long.Test(t)
	for _, what := range []string{"damaged", "missing"} {
		t.Run(what, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				for range 50 {
					sim.MustSet(t, c.Node("alpha"), "k", strings.Repeat("v", 1000))
				}
				sim.MustGet(t, c.Node("charlie"), "k") // it has written its log
				dir := c.Node("charlie").Status().Dir
				c.Kill("charlie")
				damageLog(t, c, "charlie", dir, what == "missing")
				sim.WhileServing(t, c.Node("alpha"), func() {
					c.Restart("charlie")
					awaitReturn(t, c, "charlie", 3)
				})
				names, err := c.Disk("charlie").Mount().List(dir)
				if err != nil || !slices.ContainsFunc(names, func(s string) bool { return strings.HasPrefix(s, "snapshots.lost-") }) {
					t.Errorf("the directory has %q, %v", names, err)
				}
				c.Kill("charlie")
				c.Restart("charlie")
				sim.CheckCluster(t, c)
			})
		})
	}
}

// damageLog changes a byte of the log of a node that does not run, or removes the log.
func damageLog(t *testing.T, c *kithtest.Cluster, name, dir string, remove bool) {
	t.Helper()
	fs, log := c.Disk(name).Mount(), filepath.Join(dir, "log")
	files, err := fs.List(log)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		path := filepath.Join(log, file)
		if remove {
			if err := fs.Remove(path); err != nil {
				t.Fatal(err)
			}
			continue
		}
		f, err := fs.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 4096)
		if _, err := f.ReadAt(b, 20_000); err == nil {
			if i := slices.IndexFunc(b, func(c byte) bool { return c != 0 }); i >= 0 { // sectors end with zeros
				f.WriteAt([]byte{b[i] ^ 0x10}, 20_000+int64(i))
			}
		}
		f.Close()
	}
}

// A cluster of one never discards its state: it reports the damage, also after restarts.
func TestDamagedLogAlone(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		for range 50 {
			sim.MustSet(t, c.Node("alpha"), "k", strings.Repeat("v", 1000))
		}
		dir := c.Node("alpha").Status().Dir
		c.Kill("alpha")
		damageLog(t, c, "alpha", dir, false)
		for range 2 {
			alpha := c.Restart("alpha")
			sim.AwaitProblem(t, c, alpha, "takes no part in consensus", dir, "damaged")
			time.Sleep(time.Hour)
			_, err := alpha.KV().Get(t.Context(), "k")
			sim.CheckError(t, "a read", err, kith.NotDone, kith.ErrStateLost)
			c.Kill("alpha")
		}
		names, err := c.Disk("alpha").Mount().List(dir)
		if err != nil || !slices.Contains(names, "log") || !slices.Contains(names, "identity.json") {
			t.Errorf("the directory has %q, %v", names, err)
		}
	})
}

// A node returns with a state directory whose member was replaced meanwhile, because it ran with another one. It learns that
// and returns as a new member.
func TestFormerDirectory(t *testing.T) {
	suffix := ""
	opts := kithtest.Options{Conditions: sim.LAN, Configure: func(name string, cfg *kith.Config) {
		if name == "bravo" {
			cfg.Dir += suffix
		}
	}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.MustSet(t, c.Node("alpha"), "k", "v")
		for i, dir := range []string{"-other", ""} {
			c.Kill("bravo")
			suffix = dir
			c.Restart("bravo")
			awaitReturn(t, c, "bravo", uint64(3+i))
		}
	})
}

// A node that is removed from the agreed peers list reports ErrRemoved, also if it was away, and returns when it is listed again.
func TestRemovedNode(t *testing.T) {
	long.Test(t)
	for _, away := range []bool{false, true} {
		t.Run(map[bool]string{false: "running", true: "away"}[away], func(t *testing.T) {
			kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				alpha := c.Node("alpha")
				setList := func(names ...string) {
					t.Helper()
					list := &statepb.SetPeers{}
					alpha.Sys().View(func(m *state.Machine) { list.PeersRevision = m.Cluster().GetPeersRevision() })
					for _, p := range c.Peers().Peers {
						if slices.Contains(names, p.Name) {
							list.Peers = append(list.Peers, &statepb.Peer{Name: p.Name, Pid: p.PID})
						}
					}
					r, err := alpha.Sys().Propose(t.Context(), &statepb.Command{Op: &statepb.Command_SetPeers{SetPeers: list}})
					if err != nil || r.GetCode() != statepb.Result_OK {
						t.Fatal(r, err)
					}
				}
				if away {
					c.Kill("charlie")
				}
				setList("alpha", "bravo", "delta")
				c.Await("delta to replace charlie", func() bool {
					names, _ := voters(alpha)
					return slices.Equal(names, []string{"alpha", "bravo", "delta"})
				})
				if away {
					c.Restart("charlie")
				}
				charlie := c.Node("charlie")
				sim.AwaitProblem(t, c, charlie, "removed from the cluster", "add it to the peers file")
				_, err := charlie.KV().Get(t.Context(), "k")
				sim.CheckError(t, "a read", err, kith.NotDone, kith.ErrRemoved)
				sim.MustSet(t, alpha, "k", "v")
				setList("alpha", "bravo", "charlie", "delta")
				c.Await("charlie to be a learner", func() bool { return charlie.Status().Consensus.State == "learner" })
				sim.CheckCluster(t, c)
			})
		})
	}
}

// A node starts with a copy of the state directory of one that runs. It does not use it, and joins as a member of its own (S3).
func TestCopiedDirectory(t *testing.T) {
	kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN, Absent: []string{"delta"}}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.MustSet(t, c.Node("alpha"), "k", "v")
		dir := c.Node("alpha").Status().Dir
		c.Kill("alpha")
		copyFiles(t, c.Disk("alpha").Mount(), c.Disk("delta").Mount(), dir, filepath.Join(filepath.Dir(dir), "delta"))
		c.Restart("alpha")
		sim.AwaitReady(t, c)
		c.Restart("delta")
		c.Await("delta to be a learner", func() bool {
			s := c.Node("delta").Status().Consensus
			return s.State == "learner" && s.RaftID == 4
		})
		sim.CheckCluster(t, c)
		if id := c.Node("alpha").Status().Consensus.RaftID; id != 1 {
			t.Errorf("alpha is member %d", id)
		}
	})
}

func copyFiles(t *testing.T, from, to disk.FS, source, target string) {
	t.Helper()
	names, err := from.List(source)
	if err != nil { // a file
		f, err := from.Open(source)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		size, _ := f.Size()
		content := make([]byte, size)
		f.ReadAt(content, 0)
		if err := disk.WriteFile(to, target, content); err != nil {
			t.Fatal(err)
		}
		return
	}
	if err := to.MkdirAll(target); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		copyFiles(t, from, to, filepath.Join(source, name), filepath.Join(target, name))
	}
}
