package faults_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

const (
	// narrowLink is the bytes per second of a link that load saturates. It is low because bytes
	// cost the simulation more than time does.
	narrowLink = 80 << 10

	// strainTime is how long a strain lasts: more than a time-out of five seconds and a session.
	strainTime = 12 * time.Second
)

// strain is a condition under which all nodes are sound, so it may cost them nothing.
type strain struct {
	name  string
	apply func(*strained)
	// shared: it hits all nodes alike.
	shared bool
	// slow: it makes round trips or fsyncs too long for short sessions.
	slow bool
	// syncs: it makes an fsync as long as the default election time-out.
	syncs bool
}

var strains = []strain{
	{name: "a burst leaves it behind", slow: true, apply: func(s *strained) {
		s.narrowLinksTo(s.node)
		s.writeBurst(sim.OtherNodes(s.c, s.node)[0], strainTime)
	}},
	{name: "it overloads all links", slow: true, apply: func(s *strained) {
		s.narrowLinksTo(s.c.Nodes()...)
		s.overload(s.node)
	}},
	{name: "it is far and slow", slow: true, syncs: true, apply: func(s *strained) {
		s.moveFar(s.node)
		s.slowDown(s.node)
	}},
	{name: "all overload all links", slow: true, shared: true, apply: func(s *strained) {
		s.narrowLinksTo(s.c.Nodes()...)
		s.overload(s.c.Nodes()...)
	}},
	{name: "all are far", slow: true, shared: true, apply: func(s *strained) { s.moveFar(s.c.Nodes()...) }},
	{name: "all disks are slow", slow: true, syncs: true, shared: true, apply: func(s *strained) { s.slowDown(s.c.Nodes()...) }},
	{name: "all message ports are blocked", shared: true, apply: func(s *strained) {
		for _, n := range s.c.Nodes() {
			s.c.BlockMessagePort(n.Name())
		}
	}},
	{name: "all logs and DNS block, and all connections are reset", shared: true, apply: func(s *strained) {
		for _, n := range s.c.Nodes() {
			s.c.BlockLog(n.Name())
			s.c.SilenceDNS(n.Name())
			s.c.ResetConnections(n.Name())
		}
	}},
}

// Each strain on each role.
func TestStrains(t *testing.T) {
	long.Costly(t)
	for _, s := range strains {
		roles := []string{"leader", "follower", "observer"}
		if s.shared {
			roles = roles[:1]
		}

		for _, role := range roles {
			t.Run(s.name+"/"+role, func(t *testing.T) {
				withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
					s.check(t, c, newBudget(rolesNetwork), sim.NodeByRole(t, c, role))
				})
			})
		}
	}
}

// tolerance returns what the strain may cost.
func (s strain) tolerance(c *kithtest.Cluster, b *budget, node, leader *kith.Node) tolerance {
	may := tolerance{sound: c.Nodes()}
	if s.slow {
		may.tally, may.clients = b.tally, true
	}
	if s.syncs && (s.shared || node == leader) {
		may.reruns = 1 // a leader that is suddenly slow looks silent
	}
	return may
}

// check applies the strain to a cluster in which all is well, checks what that costs, ends it, and checks
// the recovery. Disks and paths that it has slowed down are fast afterwards.
func (s strain) check(t *testing.T, c *kithtest.Cluster, b *budget, node *kith.Node) {
	t.Helper()
	t.Logf("%s (%s): %s", node.Name(), node.Status().Consensus.State, s.name)
	may, harm := s.tolerance(c, b, node, sim.AwaitLeader(t, c)), watchHarm(t, c)

	ctx, cancel := context.WithCancel(t.Context())
	run := &strained{ctx: ctx, c: c, node: node}
	s.apply(run)
	load := startLoad(t, c, nil)
	time.Sleep(strainTime)
	harm.check(t, may)

	cancel()
	run.wg.Wait()
	c.Heal()
	load.checkRecovery(t, node, recoveryTime)
}

// strained is a cluster under a strain.
type strained struct {
	ctx  context.Context // ends with the strain
	wg   sync.WaitGroup
	c    *kithtest.Cluster
	node *kith.Node
}

// atEnd calls undo when the strain ends.
func (s *strained) atEnd(undo func()) {
	s.wg.Go(func() {
		<-s.ctx.Done()
		undo()
	})
}

func (s *strained) narrowLinksTo(nodes ...*kith.Node) {
	for _, to := range nodes {
		slowLinksTo(s.c, to.Name(), narrowLink)
	}
}

// slowLinksTo limits the bytes per second from all nodes to one. A stream can fill the queue of
// such a link for a quarter of a second.
func slowLinksTo(c *kithtest.Cluster, to string, bytesPerSecond int) {
	for _, from := range c.Nodes() {
		c.SlowLink(from.Name(), to, bytesPerSecond)
		c.Network().LimitWindow(c.Addr(from.Name()), c.Addr(to), bytesPerSecond/4)
	}
}

// writeBurst writes at once what takes so long on a narrow link.
func (s *strained) writeBurst(n *kith.Node, takes time.Duration) {
	for range 4 * takes / time.Second {
		s.wg.Go(func() { s.write(n) })
	}
}

// overload keeps as much in flight as takes eight seconds on a narrow link.
func (s *strained) overload(nodes ...*kith.Node) {
	for i := range 4 * 8 {
		s.wg.Go(func() {
			for ; s.ctx.Err() == nil; sim.Pause(s.ctx) {
				s.write(nodes[i%len(nodes)])
			}
		})
	}
}

// write writes what takes a quarter of a second on a narrow link.
func (s *strained) write(n *kith.Node) {
	_, _ = n.KV().Set(s.ctx, "half/load", sim.RandomBytes(narrowLink/4)) // load may wait or be refused
}

func (s *strained) moveFar(nodes ...*kith.Node) {
	for _, n := range nodes {
		setPathsOf(s.c, n, memnet.Conditions{Delay: sim.FarDelay})
		s.atEnd(func() { setPathsOf(s.c, n, sim.LAN) })
	}
}

func (s *strained) slowDown(nodes ...*kith.Node) {
	for _, n := range nodes {
		sim.SlowSyncs(s.c, []string{n.Name()}, sim.SlowestSync)
		s.atEnd(func() { sim.SlowSyncs(s.c, []string{n.Name()}, 0) })
	}
}

// setPathsOf sets the conditions between a node and all others.
func setPathsOf(c *kithtest.Cluster, n *kith.Node, conditions memnet.Conditions) {
	for _, other := range sim.OtherNodes(c, n) {
		c.Network().SetPath(c.Addr(n.Name()), c.Addr(other.Name()), conditions)
		c.Network().SetPath(c.Addr(other.Name()), c.Addr(n.Name()), conditions)
	}
}
