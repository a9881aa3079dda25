package operations_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// These tests run in virtual time, with round trips of 2 ms. quick is less than a round of gossip,
// and than an election timeout.
const quick = 100 * time.Millisecond

var eachRole = []string{"follower", "leader", "observer"}

func withEachRole(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster, name string)) {
	withRoles(t, eachRole, fn)
}

// withRoles runs fn once for each role, with three voters and two observers that have met.
func withRoles(t *testing.T, roles []string, fn func(t *testing.T, c *kithtest.Cluster, name string)) {
	for _, role := range roles {
		t.Run(role, func(t *testing.T) {
			sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
				sim.AddObservers(c, 2)
				sim.AwaitReady(t, c)
				time.Sleep(time.Second)
				fn(t, c, sim.NodeByRole(t, c, role).Name())
			})
		})
	}
}

func within(t *testing.T, limit time.Duration, what string, fn func()) {
	t.Helper()
	began := time.Now()
	if fn(); time.Since(began) > limit {
		t.Errorf("%s takes %v, want at most %v", what, time.Since(began), limit)
	}
}

// sightings records the changes of members that nodes see.
type sightings struct {
	mu      sync.Mutex
	changes map[string][]membership.Change // by the name of the node that has seen them
}

func watchMembers(t *testing.T, nodes ...*kith.Node) *sightings {
	s := &sightings{changes: make(map[string][]membership.Change)}
	for _, n := range nodes {
		go func() {
			for view := range n.WatchMembers(t.Context()) {
				s.mu.Lock()
				s.changes[n.Name()] = append(s.changes[n.Name()], view.Changes...)
				s.mu.Unlock()
			}
		}()
	}
	time.Sleep(time.Microsecond) // until the watches have begun
	return s
}

// saw reports whether a node has seen this kind of change of an incarnation.
func (s *sightings) saw(viewer *kith.Node, kind membership.ChangeKind, of membership.Incarnation) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.changes[viewer.Name()] {
		if c.Kind == kind && c.Member.Incarnation == of {
			return true
		}
	}
	return false
}

func TestMembersDropCrashedNodeAtOnce(t *testing.T) {
	withEachRole(t, func(t *testing.T, c *kithtest.Cluster, name string) {
		for range 2 { // a run that has just begun is no exception
			run, others := c.Node(name).Status().Incarnation, sim.OtherNodes(c, c.Node(name))
			seen := watchMembers(t, others...)
			c.Kill(name)
			time.Sleep(quick / 2)
			for _, n := range others {
				if !seen.saw(n, membership.Failed, run) {
					t.Errorf("%s has not seen the crash:\n%s", n.Name(), c.Table())
				}
			}

			c.Restart(name)
			sim.AwaitReady(t, c)
			time.Sleep(2 * quick)
		}
	})
}

func TestQuickRestartIsNeverShownAsFailed(t *testing.T) {
	withEachRole(t, func(t *testing.T, c *kithtest.Cluster, name string) {
		others := sim.OtherNodes(c, c.Node(name))
		seen := watchMembers(t, others...)
		for _, away := range []time.Duration{0, 3, 5, 8, 20, 150} {
			c.Kill(name)
			time.Sleep(away * time.Millisecond)
			run := c.Restart(name).Status().Incarnation
			within(t, 3*quick, "the return", c.AwaitAlive)

			time.Sleep(time.Second)
			for _, n := range others {
				if seen.saw(n, membership.Failed, run) {
					t.Errorf("after %d ms away, %s has seen the new run as failed", away, n.Name())
				}
			}
		}
	})
}

func TestMembersWaitForProbesWithoutCrashDetection(t *testing.T) {
	opts := sim.Quietly()
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.NoCrashDetection = true }
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(time.Second)
		c.Kill("charlie")
		if time.Sleep(2 * time.Second); c.Sees("alpha", "charlie") != membership.StatusAlive {
			t.Errorf("a refusal has counted as a crash:\n%s", c.Table())
		}
		c.AwaitSeen("charlie", membership.StatusFailed)
	})
}

func TestSilentFailureAfterLeaveTakesNoLonger(t *testing.T) {
	sim.WithVoters(t, 4, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("delta")
		c.PowerOff("charlie")
		within(t, 4500*time.Millisecond, "the detection", func() { c.AwaitSeen("charlie", membership.StatusFailed) })
	})
}

func TestIdleNodeLeavesAtOnce(t *testing.T) {
	withEachRole(t, func(t *testing.T, c *kithtest.Cluster, name string) {
		run, others := c.Node(name).Status().Incarnation, sim.OtherNodes(c, c.Node(name))
		seen := watchMembers(t, others...)
		within(t, quick, "Leave", func() { c.Leave(name) })

		time.Sleep(time.Microsecond) // until the watches have run
		for _, n := range others {
			if !seen.saw(n, membership.Left, run) {
				t.Errorf("%s has not seen it leave:\n%s", n.Name(), c.Table())
			}
		}
	})
}

// Each node leaves as soon as its predecessor is ready again, before gossip has spread that.
func TestRollingRestartShowsNoFailure(t *testing.T) {
	sim.WithVoters(t, 5, func(t *testing.T, c *kithtest.Cluster) {
		for _, name := range kithtest.Names(5) {
			c.Leave(name)
			for _, n := range c.Nodes() {
				if status := c.Sees(n.Name(), name); status != membership.StatusLeft {
					t.Errorf("%s sees %s as %v", n.Name(), name, status)
				}
			}
			sim.Must(t, c.Restart(name).Ready(t.Context()))
		}
	})
}

func TestLeaveBesideSilentMember(t *testing.T) {
	// A node that cannot reach the leader also waits five seconds for the hand-over.
	for role, limit := range map[string]time.Duration{"follower": 3 * time.Second, "leader": 8 * time.Second} {
		t.Run(role, func(t *testing.T) {
			sim.WithVoters(t, 4, func(t *testing.T, c *kithtest.Cluster) {
				c.CutBoth(sim.NodeByRole(t, c, role).Name(), "delta")
				within(t, limit, "Leave", func() { c.Leave("delta") })
				c.AwaitSeen("delta", membership.StatusLeft)
			})
		})
	}
}

func TestLeaveHandlesEveryAcceptedMessage(t *testing.T) {
	long.Test(t)
	connect := func(t *testing.T, c *kithtest.Cluster, name string) *kith.Node {
		sender := sim.OtherNodes(c, c.Node(name))[0]
		_, err := sender.Request(t.Context(), name, transport.SubjectPing, nil)
		sim.Must(t, err)
		return sender
	}

	for _, tt := range []struct {
		connection string
		roles      []string // of the receiver
		busy       bool     // late messages keep the receiver draining, so that a connection can open meanwhile
		sender     func(t *testing.T, c *kithtest.Cluster, name string) *kith.Node
	}{
		{"open", eachRole, false, connect},
		{"broken", eachRole, true, func(t *testing.T, c *kithtest.Cluster, name string) *kith.Node {
			sender := connect(t, c, name)
			c.BlockMessagePort(name)
			c.Await("the end of the connection", func() bool { return sender.Peer(name).Status().State == transport.Down })
			return sender
		}},
		{"never used", []string{"observer"}, true, func(t *testing.T, c *kithtest.Cluster, name string) *kith.Node {
			others := sim.OtherNodes(c, c.Node(name))
			observer := others[len(others)-1].Name()
			c.Leave(observer)
			sender := c.Restart(observer) // it dials another observer only on demand
			sim.Must(t, sender.Ready(t.Context()))
			time.Sleep(2 * quick)
			return sender
		}},
	} {
		t.Run(tt.connection, func(t *testing.T) {
			withRoles(t, tt.roles, func(t *testing.T, c *kithtest.Cluster, name string) {
				step := 3 * time.Millisecond
				if tt.busy {
					step = lateWork / 2
				}

				for i := range time.Duration(17) {
					accepted, handled := sendDuringLeave(t, c, tt.sender(t, c, name), name, i*step, tt.busy)
					if accepted != handled || i == 0 && !accepted {
						t.Errorf("%v after the call of Leave: accepted %v, handled %v", i*step, accepted, handled)
					}
					sim.Must(t, c.Restart(name).Ready(t.Context()))
					time.Sleep(2 * quick)
					if tt.busy && !accepted {
						break // later messages are refused too
					}
				}
			})
		})
	}
}

// lateWork is how long a busy receiver needs for a message.
const lateWork = 20 * time.Millisecond

// sendDuringLeave stops the node called name. After the given time, it heals the network and sends
// one message to that node. A busy node also sends itself messages for as long as it accepts them.
func sendDuringLeave(t *testing.T, c *kithtest.Cluster, sender *kith.Node, name string, after time.Duration, busy bool) (accepted, handled bool) {
	receiver := c.Node(name)
	var arrived atomic.Bool
	sim.Must(t, receiver.Handle("note", func(_ context.Context, m transport.Message) (transport.Message, error) {
		if m.Peer == name {
			time.Sleep(lateWork)
		} else {
			arrived.Store(true)
		}
		return m, nil
	}))

	var sending sync.WaitGroup
	if busy {
		// The first message must precede Leave, or the node is gone before a connection can open.
		sim.Must(t, receiver.Send(t.Context(), name, "note", nil))
		sending.Go(func() {
			for {
				time.Sleep(lateWork / 4)
				if receiver.Send(t.Context(), name, "note", nil) != nil {
					return
				}
			}
		})
	}
	sending.Go(func() {
		time.Sleep(after)
		c.Heal()
		accepted = sender.Send(sim.WithTimeout(t, quick), name, "note", nil) == nil
	})
	c.Leave(name)
	sending.Wait()
	return accepted, arrived.Load()
}

func TestAllNodesStopAndStartAtOnce(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			sim.WithVoters(t, size, func(t *testing.T, c *kithtest.Cluster) {
				atOnce := func(fn func(name string) error) {
					var wg sync.WaitGroup
					defer wg.Wait()
					for _, name := range kithtest.Names(size) {
						wg.Go(func() {
							if err := fn(name); err != nil {
								t.Errorf("%s: %v", name, err)
							}
						})
					}
				}

				for range 3 {
					time.Sleep(time.Second)
					within(t, 3*quick, "the stop", func() {
						atOnce(func(name string) error { return c.Node(name).Leave(t.Context()) })
					})
					within(t, 2*quick, "the start", func() {
						atOnce(func(name string) error {
							n, err := c.TryStart(name)
							if err == nil {
								_, err = n.KV().Set(t.Context(), name, nil)
							}
							return err
						})
					})
				}
			})
		})
	}
}

func TestNewClusterIsHealthyAtOnce(t *testing.T) {
	var began time.Time
	var once sync.Once
	opts := sim.Quietly()
	opts.Conditions.Delay = time.Millisecond
	opts.Configure = func(string, *kith.Config) { once.Do(func() { began = time.Now() }) }
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		if sim.AwaitReady(t, c); time.Since(began) > 2*quick {
			t.Errorf("the cluster is ready after %v", time.Since(began))
		}
		for _, n := range c.Nodes() {
			if s := n.Status(); !s.Healthy() || s.Alive != 3 {
				t.Errorf("%s sees %d nodes, and the problems %q", n.Name(), s.Alive, s.Problems)
			}
		}
	})
}

func TestVoterThatStartsLaterIsNoProblemAtFirst(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		for _, name := range kithtest.Names(3) {
			c.Leave(name)
		}
		alpha := c.Restart("alpha")
		c.Restart("bravo")
		sim.AwaitReady(t, c)
		if s := alpha.Status(); !s.Healthy() {
			t.Errorf("at first: %q", s.Problems)
		}
		if time.Sleep(time.Second); alpha.Status().Healthy() {
			t.Error("charlie is not missed after a second")
		}

		c.Leave("bravo")
		c.Restart("bravo")
		sim.AwaitReady(t, c)
		if alpha.Status().Healthy() {
			t.Error("a later election hides that charlie is missing")
		}
	})
}

func TestReturningVotersDeposeNoLeader(t *testing.T) {
	for _, size := range []int{3, 5} {
		sim.WithVoters(t, size, func(t *testing.T, c *kithtest.Cluster) {
			last := kithtest.Names(size)[size-1] // the others campaign before it
			sim.Must(t, c.Node(last).TransferLeader(t.Context(), last))
			term := c.Node(last).Status().Consensus.Term

			for round := range 6 {
				time.Sleep(time.Second + time.Duration(round)*17*time.Millisecond)
				minority := kithtest.Names(size)[:size/2]
				for _, name := range minority {
					c.Kill(name)
				}
				for _, name := range minority {
					c.Restart(name)
				}
				sim.AwaitReady(t, c)
			}
			if s := c.Node(last).Status().Consensus; s.State != "leader" || s.Term != term {
				t.Errorf("the leader of term %d is %s in term %d", term, s.State, s.Term)
			}
		})
	}
}

func TestEmptyNodeVotesAtOnce(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		name := sim.NodeByRole(t, c, "follower").Name()
		c.Kill(name)
		c.Wipe(name)
		time.Sleep(time.Second)

		n := c.Restart(name)
		within(t, 2*quick, "the return", func() { sim.Must(t, n.Ready(t.Context())) })

		// The status dates from the node's last tick. No promotion can arrive before the next one.
		c.Partition([]string{name})
		time.Sleep(quick)
		if s := n.Status().Consensus; s.State != "follower" {
			t.Errorf("it is ready as a %s", s.State)
		}
	})
}
