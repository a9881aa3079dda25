package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
)

// recoveryTime is how long a half failure may impair the sound nodes, and stay unreported.
const recoveryTime = 15 * time.Second

// halfFault is a way in which a node, or its link to another one, works in part.
type halfFault struct {
	name  string
	apply func(c *kithtest.Cluster, node, other string)
	// link: it affects only the link between the two nodes.
	link bool
	// disk: it needs a member.
	disk bool
	// harmless: the node must keep writing.
	harmless bool
}

var halfFaults = []halfFault{
	{
		name:  "large packets from it are lost",
		apply: func(c *kithtest.Cluster, node, _ string) { c.DropLargePackets(node) },
	},
	{
		name: "large packets to it are lost",
		apply: func(c *kithtest.Cluster, node, _ string) {
			for _, n := range c.Nodes() {
				c.DropLargePackets(n.Name(), node)
			}
		},
	},
	{
		name:  "large packets on one link are lost",
		apply: func(c *kithtest.Cluster, node, other string) { c.DropLargePackets(node, other) },
		link:  true,
	},
	{
		name:     "one link is cut",
		apply:    (*kithtest.Cluster).CutBoth,
		link:     true,
		harmless: true,
	},
	{
		name:     "one link is cut in one direction",
		apply:    (*kithtest.Cluster).Cut,
		link:     true,
		harmless: true,
	},
	{
		name: "links to it are slow",
		apply: func(c *kithtest.Cluster, node, _ string) {
			for _, n := range c.Nodes() {
				c.SlowLink(n.Name(), node, 12<<10)
			}
		},
	},
	{
		name:  "its disk hangs",
		apply: func(c *kithtest.Cluster, node, _ string) { c.HangDisk(node) },
		disk:  true,
	},
	{
		name:  "its disk is full",
		apply: func(c *kithtest.Cluster, node, _ string) { c.FillDisk(node) },
		disk:  true,
	},
	{
		name:  "its control port is blocked",
		apply: func(c *kithtest.Cluster, node, _ string) { c.BlockControlPort(node) },
	},
	{
		name:     "its message port is blocked",
		apply:    func(c *kithtest.Cluster, node, _ string) { c.BlockMessagePort(node) },
		harmless: true,
	},
}

// halfFailure is a half fault in a running cluster.
type halfFailure struct {
	halfFault
	node, other *kith.Node
}

func (f halfFailure) String() string {
	describe := func(n *kith.Node) string { return fmt.Sprintf("%s (%s)", n.Name(), n.Status().Consensus.State) }
	if f.link {
		return fmt.Sprintf("%s and %s: %s", describe(f.node), describe(f.other), f.name)
	}
	return fmt.Sprintf("%s: %s", describe(f.node), f.name)
}

// randomHalfFailure chooses a fault and its nodes. One of them is often the leader.
func randomHalfFailure(t *testing.T, c *kithtest.Cluster, chance *rand.Rand) halfFailure {
	t.Helper()
	fault, leader := halfFaults[chance.IntN(len(halfFaults))], awaitLeader(t, c)

	nodes := otherNodes(c, leader)
	if fault.disk {
		nodes = slices.DeleteFunc(nodes, func(n *kith.Node) bool { return isObserver(c, n.Name()) })
	}
	chance.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	nodes = slices.Insert(nodes, chance.IntN(3), leader)
	return halfFailure{fault, nodes[0], nodes[1]}
}

func votes(n *kith.Node) bool {
	return slices.Contains([]string{"leader", "follower", "candidate"}, n.Status().Consensus.State)
}

// sound returns the nodes that must keep working.
func (f halfFailure) sound(c *kithtest.Cluster) []*kith.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *kith.Node) bool {
		switch {
		case f.harmless:
			return false
		case f.link: // leadership moves for the sake of voters
			return (n == f.node || n == f.other) && !votes(n)
		}
		return n == f.node
	})
}

// check applies the fault to a cluster in which all is well, checks Progress and Truth, and heals
// it.
func (f halfFailure) check(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	t.Log(f)
	sound := f.sound(c)
	witness := sound[slices.IndexFunc(sound, func(n *kith.Node) bool { return n != f.node })]
	locks := holdAndAwait(t, c, f.node, witness)

	f.apply(c, f.node.Name(), f.other.Name())
	began := time.Now()
	stop := writeOnAllNodes(t, c)
	time.Sleep(time.Second)
	locks.release(t)

	time.Sleep(time.Until(began.Add(recoveryTime)))
	var checks sync.WaitGroup
	for _, n := range sound {
		checks.Go(func() {
			if _, err := n.KV().Set(withTimeout(t, 5*time.Second), "half/progress", nil); err != nil {
				t.Errorf("Progress: %s cannot write after %v: %v", n.Name(), recoveryTime, err)
			}
		})
	}
	checks.Go(func() { locks.check(t, witness) })
	checks.Wait()

	stop()
	c.Heal()
	locks.end()
	awaitReady(t, c)
}

// writeOnAllNodes writes about 50 KiB per second, in values that need several packets.
func writeOnAllNodes(t *testing.T, c *kithtest.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	nodes, value := c.Nodes(), randomBytes(10<<10)

	var writers sync.WaitGroup
	for i, n := range nodes {
		writers.Go(func() {
			for time.Sleep(time.Duration(i) * 200 * time.Millisecond); ctx.Err() == nil; {
				turn, cancel := context.WithTimeout(ctx, time.Duration(len(nodes))*200*time.Millisecond)
				_, _ = n.KV().Set(turn, "half/load", value)
				<-turn.Done()
				cancel()
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

// halfLocks are two locks that a failing node could keep from all others: it cannot release the
// first, and does not learn that it was granted the second.
type halfLocks struct {
	held    [2]*lock.Held
	granted atomic.Pointer[lock.Held]
	cancel  context.CancelFunc
	ctx     context.Context
	calls   sync.WaitGroup
}

func holdAndAwait(t *testing.T, c *kithtest.Cluster, failing, witness *kith.Node) *halfLocks {
	t.Helper()
	l := &halfLocks{held: [2]*lock.Held{mustAcquire(t, failing, "half/released"), mustAcquire(t, witness, "half/granted")}}
	l.ctx, l.cancel = context.WithCancel(t.Context())

	l.calls.Go(func() {
		if held, err := failing.Lock("half/granted").Acquire(l.ctx); err == nil {
			l.granted.Store(held)
			<-l.ctx.Done()
			_ = held.Release(withTimeout(t, time.Minute)) // it may be lost
		}
	})
	c.Await("the failing node waits", func() bool { return len(lockQueue(t, witness, "half/granted")) == 2 })
	return l
}

func (l *halfLocks) release(t *testing.T) {
	for _, held := range l.held {
		l.calls.Go(func() { _ = held.Release(withTimeout(t, time.Second)) }) // it goes on in the background
	}
}

// check fails the test unless each lock is in use or free.
func (l *halfLocks) check(t *testing.T, witness *kith.Node) {
	for _, name := range []string{"half/released", "half/granted"} {
		if held := l.granted.Load(); name == "half/granted" && held != nil && held.Context().Err() == nil {
			continue
		}

		ctx := withTimeout(t, 5*time.Second)
		held, err := witness.Lock(name).Acquire(ctx)
		if err != nil {
			t.Errorf("Progress: %s is neither in use nor free after %v: %v", name, recoveryTime, err)
			continue
		}
		_ = held.Release(ctx) // it goes on in the background
	}
}

func (l *halfLocks) end() {
	l.cancel()
	l.calls.Wait()
}
