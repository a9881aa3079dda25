package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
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

// The cluster shrinks to one voter, alpha, which fails in the middle of that. Another node completes the
// change, and alpha fails again before it hears of the commit. It then believes that it needs the votes
// of nodes that have left, or that have longer logs and cannot lead.
func TestLastVoterMissesEndOfChange(t *testing.T) {
	long.Costly(t)
	for _, removed := range [][]string{{"charlie"}, {"bravo", "charlie"}} {
		for _, restartAll := range []bool{false, true} {
			t.Run(fmt.Sprint(removed, restartAll), func(t *testing.T) {
				for wait := time.Duration(0); wait <= 400*time.Millisecond; wait += 50 * time.Millisecond {
					opts := sim.Quietly()
					opts.Conditions = sim.LAN
					kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
						missEndOfChange(t, c, removed, wait)
						if restartAll {
							for _, name := range []string{"bravo", "charlie"} {
								c.PowerOff(name)
								c.Restart(name)
							}
							time.Sleep(time.Minute)
						}

						if err := c.Restart("alpha").Ready(sim.WithTimeout(t, time.Minute)); err != nil {
							t.Errorf("alpha has failed %v after the edit: %v", wait, err)
						}
					})
				}
			})
		}
	}
}

// missEndOfChange removes peers. It kills alpha after the given time and starts it again, and powers it
// off when charlie has left the cluster.
func missEndOfChange(t *testing.T, c *kithtest.Cluster, removed []string, wait time.Duration) {
	sim.AwaitReady(t, c)
	if err := c.Node("alpha").TransferLeader(t.Context(), "alpha"); err != nil {
		t.Fatal(err)
	}
	sim.SlowSyncs(c, kithtest.Names(3), 100*time.Millisecond)

	// Writes of the next leader make its log longer than alpha's.
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	bravo, charlie := c.Node("bravo"), c.Node("charlie")
	for i := range 8 {
		writers.Go(func() {
			for time.Sleep(time.Duration(i) * 30 * time.Millisecond); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				[]*kith.Node{bravo, charlie}[i%2].KV().Set(sim.WithTimeout(t, 50*time.Millisecond), "k", nil)
			}
		})
	}

	removePeers(t, c.Node("alpha"), removed)
	time.Sleep(wait)
	c.Kill("alpha")
	time.Sleep(3 * time.Second)
	for _, name := range []string{"bravo", "charlie"} {
		c.Network().SetPath(c.Addr(name), c.Addr("alpha"), memnet.Conditions{Delay: 300 * time.Millisecond})
	}
	c.Restart("alpha")

	for begun := time.Now(); !errors.Is(charlie.Ready(sim.WithTimeout(t, 10*time.Millisecond)), kith.ErrRemoved); time.Sleep(time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatal("charlie was not removed")
		}
	}
	c.PowerOff("alpha")
	time.Sleep(time.Second)
}

// Two learners become voters. Only the first leader hears that the joint change is committed. The second
// one sends an entry to the learners alone, and loses it with its power. Now only the learners can win an
// election, and they do not know that they may campaign.
func TestNewVotersMissStartOfChange(t *testing.T) {
	long.Costly(t)
	names := kithtest.Names(7)
	for name, restart := range map[string]func(second string) []string{
		"all restart":                 func(string) []string { return names },
		"the second leader restarts":  func(second string) []string { return []string{second} },
		"the second leader stays off": func(string) []string { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			var hook atomic.Pointer[logHook]
			opts := kithtest.Options{Conditions: sim.LAN}
			opts.Configure = func(name string, cfg *kith.Config) {
				cfg.Logger = slog.New(slog.NewTextHandler(hookedLog{name, &hook}, nil))
			}

			kithtest.Virtual(t, len(names), opts, func(t *testing.T, c *kithtest.Cluster) {
				second := missStartOfChange(t, c, &hook)
				c.PowerOff(second)
				c.Disk(second).OnOp(nil)
				for _, name := range restart(second) {
					if name != second {
						c.PowerOff(name)
					}
				}

				time.Sleep(10 * time.Millisecond)
				c.Heal()
				for _, name := range restart(second) {
					c.Restart(name)
				}
				if err := c.Node("alpha").Ready(sim.WithTimeout(t, 2*time.Minute)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// logHook is called with each line that a node logs, before virtual time passes.
type logHook func(node, line string)

type hookedLog struct {
	node string
	hook *atomic.Pointer[logHook]
}

func (l hookedLog) Write(line []byte) (int, error) {
	if hook := l.hook.Load(); hook != nil {
		(*hook)(l.node, string(line))
	}
	return len(line), nil
}

// missStartOfChange removes all voters but alpha, which leads, and cuts alpha off when it applies the joint
// change. It returns the next leader, which reaches only the learners and is still writing its first entry.
func missStartOfChange(t *testing.T, c *kithtest.Cluster, hook *atomic.Pointer[logHook]) (second string) {
	sim.AwaitReady(t, c)
	time.Sleep(10 * time.Second)
	alpha := c.Node("alpha")
	if err := alpha.TransferLeader(t.Context(), "alpha"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)

	var removed []string
	for _, m := range alpha.Status().Consensus.Members {
		if m.Voter && m.Name != "alpha" {
			removed = append(removed, m.Name)
		}
	}

	var slow atomic.Pointer[string] // the node whose disk is slow
	for _, name := range removed {
		c.Disk(name).OnOp(func(memdisk.Op) error {
			time.Sleep(time.Nanosecond) // the hook runs first
			if node := slow.Load(); node != nil && *node == name {
				time.Sleep(200 * time.Millisecond)
			}
			return nil
		})
	}

	elected := make(chan string, 1)
	hook.Store(new(logHook(func(node, line string) {
		switch {
		case node == "alpha" && strings.Contains(line, "configuration changed"):
			c.Network().Isolate(c.Addr("alpha"))
		case node != "alpha" && strings.Contains(line, "self=true"):
			hook.Store(nil)
			for _, other := range removed {
				if other != node {
					c.CutBoth(node, other)
				}
			}
			slow.Store(&node)
			elected <- node
		}
	})))
	removePeers(t, alpha, removed)

	select {
	case second = <-elected:
	case <-time.After(time.Minute):
		t.Fatal("no second leader was elected")
	}
	time.Sleep(50 * time.Millisecond)
	return second
}

func removePeers(t *testing.T, n *kith.Node, names []string) {
	t.Helper()
	err := n.EditPeers(t.Context(), func(list *peers.Peers) (err error) {
		for _, name := range names {
			err = errors.Join(err, list.Remove(name))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
