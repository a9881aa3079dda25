package faults_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

const (
	// recoveryTime is how long a half failure may impair the sound nodes, and stay unreported.
	recoveryTime = 15 * time.Second
	// moveTime is how long a leader may stay when its link to a voter has failed.
	moveTime = 6 * time.Second
	// callTime is the time that a write or an acquisition may take on a slow cluster.
	callTime = 6 * time.Second
)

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
	// resets: the node is cut off until it has connected again.
	resets bool
	// uncallable: other nodes cannot call it.
	uncallable bool
	// latent: doctor need not report it unless one of the nodes cannot write.
	latent bool
	// dns: it needs nodes that are listed by host name.
	dns bool
	// stuck: the node stores no more entries, so a spare must get its vote.
	stuck bool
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
		stuck: true,
	},
	{
		name:   "large packets on one link are lost",
		apply:  func(c *kithtest.Cluster, node, other string) { c.DropLargePackets(node, other) },
		link:   true,
		latent: true,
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
		name:   "links to it are slow",
		apply:  func(c *kithtest.Cluster, node, _ string) { slowLinksTo(c, node, 12<<10) },
		latent: true,
	},
	{
		name:  "its disk hangs",
		apply: func(c *kithtest.Cluster, node, _ string) { c.HangDisk(node) },
		stuck: true,
		disk:  true,
	},
	{
		name:  "its disk is full",
		apply: func(c *kithtest.Cluster, node, _ string) { c.FillDisk(node) },
		stuck: true,
		disk:  true,
	},
	{
		name:  "its control port is blocked",
		apply: func(c *kithtest.Cluster, node, _ string) { c.BlockControlPort(node) },
	},
	{
		name:       "its message port is blocked",
		apply:      func(c *kithtest.Cluster, node, _ string) { c.BlockMessagePort(node) },
		uncallable: true,
		harmless:   true,
	},
	{
		name: "its log is blocked",
		apply: func(c *kithtest.Cluster, node, _ string) {
			c.BlockLog(node)
			provokeWarning(c, node)
			c.ResetConnections(node) // so that consensus and gossip log too
		},
		harmless: true,
		resets:   true,
	},
	{
		name: "DNS is silent, and its connections are reset",
		apply: func(c *kithtest.Cluster, node, other string) {
			c.SilenceDNS(node, other)
			c.ResetConnections(node)
		},
		harmless: true,
		resets:   true,
		dns:      true,
	},
}

// provokeWarning makes a node log that it has rejected a connection. The caller has another address
// each time, because a node warns of each host only once a minute.
func provokeWarning(c *kithtest.Cluster, node string) {
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()

	from := c.Network().Host(netip.AddrFrom4([4]byte{10, 9, 0, byte(time.Now().Unix())}))
	if conn, err := from.Dial(ctx, c.Node(node).Status().ControlAddr.String()); err == nil {
		conn.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
		conn.SetReadDeadline(time.Now().Add(callTime))
		io.Copy(io.Discard, conn) // until the node has hung up
		conn.Close()
	}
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

// checkHalfFailure counts the harm in a cluster of randomCluster whose other
// faults have ended: under a random strain, or a random half failure.
func checkHalfFailure(t *testing.T, c *kithtest.Cluster, b *budget, chance *rand.Rand) {
	t.Helper()
	if t.Failed() {
		return
	}

	node := c.Nodes()[chance.IntN(len(c.Nodes()))]
	switch kind := chance.IntN(20); {
	case kind == 0: // it takes longest
		checkLossyFollower(t, c, b)
		awaitCleanDoctor(t, c, b, node, probationTime)
	case kind < 8:
		strains[chance.IntN(len(strains))].check(t, c, b, node)
		awaitCleanDoctor(t, c, b, node, cleanTime)
	default:
		checkRandomHalfFailure(t, c, b, chance)
	}
}

// checkLossyFollower checks that leadership and votes settle while the links of a voter keep
// failing and recovering.
func checkLossyFollower(t *testing.T, c *kithtest.Cluster, b *budget) {
	t.Helper()
	lossy := sim.NodeByRole(t, c, "follower")
	t.Logf("%s (follower): it loses packets", lossy.Name())
	// It loses its vote, gets it back once, and loses it again (S6). Each change moves two votes.
	may := tolerance{tally: b.tally, sound: sim.OtherNodes(c, lossy), votes: 6, clients: true}
	harm := watchHarm(t, c)

	setPathsOf(c, lossy, memnet.Conditions{Delay: 50 * time.Millisecond, Loss: 0.4})
	load := startLoad(t, c, nil)
	defer load.stop()

	time.Sleep(2 * time.Minute)
	harm.check(t, may)

	// A stream stays blocked until its next retransmission, which can be long after the last loss.
	setPathsOf(c, lossy, sim.LAN)
	load.checkRecovery(t, lossy, readyTime)
}

func checkRandomHalfFailure(t *testing.T, c *kithtest.Cluster, b *budget, chance *rand.Rand) {
	t.Helper()
	f := randomHalfFailure(t, c, chance)
	witness, heal := f.endure(t, c, b)
	defer heal()

	if f.stuck && b.tuned && len(c.Peers().Peers) == sim.SizeWithSpare {
		for deadline := time.Now().Add(recoveryTime); slices.Contains(sim.VoterNames(witness), f.node.Name()); sim.Pause(t.Context()) {
			if time.Now().After(deadline) {
				t.Errorf("%s stores nothing, and keeps its vote beside a spare", f.node.Name())
				return
			}
		}
	}
}

// randomHalfFailure chooses a fault and its nodes. One of them is often the leader.
func randomHalfFailure(t *testing.T, c *kithtest.Cluster, chance *rand.Rand) halfFailure {
	t.Helper()
	byName := c.Peers().Peers[0].IPAddr == ""
	faults := slices.DeleteFunc(slices.Clone(halfFaults), func(f halfFault) bool { return f.dns && !byName })
	fault, leader := faults[chance.IntN(len(faults))], sim.AwaitLeader(t, c)

	nodes := sim.OtherNodes(c, leader)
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

func (f halfFailure) hits(n *kith.Node) bool { return n == f.node || f.link && n == f.other }

// deposes reports whether the fault calls for another leader.
func (f halfFailure) deposes(leader *kith.Node) bool {
	if f.link {
		return f.hits(leader) && votes(f.node) && votes(f.other)
	}
	return f.node == leader && !f.harmless
}

// staysOut reports whether the fault keeps n from the leader for good. Nodes relay no messages of Raft,
// and leadership moves only for the sake of voters.
func (f halfFailure) staysOut(n, leader *kith.Node) bool {
	return f.link && f.hits(leader) && f.hits(n) && !votes(n)
}

// leavesBehind reports whether the fault keeps the leader's entries from a node.
func (f halfFailure) leavesBehind(leader *kith.Node) bool {
	if f.link {
		return f.hits(leader)
	}
	return !f.harmless
}

// tolerance returns what the fault may cost.
func (f halfFailure) tolerance(c *kithtest.Cluster, b *budget, leader *kith.Node) tolerance {
	may := tolerance{tally: b.tally, sound: c.Nodes(), clients: f.link || f.resets || !f.harmless}
	if f.uncallable {
		may.uncallable = f.node.Name()
	}
	if !f.link && !f.harmless {
		may.sound = sim.OtherNodes(c, f.node)
		if votes(f.node) {
			may.votes = 2 // a spare takes its place
		}
	}
	if f.deposes(leader) {
		may.elections, may.reruns = 1, 1 // it can win once more, with the longer log
	}
	may.sound = slices.DeleteFunc(may.sound, func(n *kith.Node) bool { return f.staysOut(n, leader) })
	return may
}

// check applies the fault to a cluster in which all is well, checks what that costs,
// heals it, and checks the recovery.
func (f halfFailure) check(t *testing.T, c *kithtest.Cluster, b *budget) {
	t.Helper()
	_, heal := f.endure(t, c, b)
	heal()
}

// endure is check, but the fault and the load last until heal is called. witness is a sound node.
func (f halfFailure) endure(t *testing.T, c *kithtest.Cluster, b *budget) (witness *kith.Node, heal func()) {
	t.Helper()
	t.Log(f)
	leader := sim.AwaitLeader(t, c)
	may := f.tolerance(c, b, leader)
	witness = may.sound[slices.IndexFunc(may.sound, func(n *kith.Node) bool { return n != f.node })]
	bystander := may.sound[slices.IndexFunc(may.sound, func(n *kith.Node) bool { return !f.hits(n) })]
	harm, locks := watchHarm(t, c), holdAndAwait(t, c, f.node, witness)

	f.apply(c, f.node.Name(), f.other.Name())
	began := time.Now()
	load := startLoad(t, c, sim.RandomBytes(largeValue))
	resume := load.addRequests(t, f.node, bystander)
	time.Sleep(time.Second)
	locks.release(t)

	var checks sync.WaitGroup
	time.Sleep(time.Until(began.Add(recoveryTime - callTime)))
	checks.Go(func() { b.tally.checkWrites(t, may.sound, within(callTime)) })
	checks.Go(func() { f.checkDoctor(t, c, b, witness) })

	time.Sleep(callTime)
	b.tally.await(t, lateTakeover, kith.DefaultLongestSessionTTL, func() error { return locks.check(bystander) })
	checks.Wait()
	harm.check(t, may)

	return witness, func() {
		c.Heal()
		resume()
		var backlog time.Duration
		if f.leavesBehind(leader) {
			backlog = b.backlog(time.Since(began))
		}
		load.checkRecovery(t, f.node, recoveryTime+backlog)
		locks.end()
		awaitCleanDoctor(t, c, b, witness, cleanTime)
	}
}

// checkDoctor checks that doctor names the fault after callTime.
func (f halfFailure) checkDoctor(t *testing.T, c *kithtest.Cluster, b *budget, witness *kith.Node) {
	due := time.Now().Add(callTime)
	if f.latent && tryWrite(t, f.node, callTime) == nil && (!f.link || tryWrite(t, f.other, callTime) == nil) {
		return
	}

	time.Sleep(time.Until(due))
	y := strict
	if b.sync >= sim.SlowestSync/2 { // an election can take most of the time
		y = b.tally
	}
	y.await(t, lateFinding, recoveryTime, func() error {
		findings := findFaults(t, c, b, witness)
		if sim.Blames(findings, f.node.Name()) || f.link && sim.Blames(findings, f.other.Name()) {
			return nil
		}
		return fmt.Errorf("doctor on %s does not name %s:\n%s", witness.Name(), f.node.Name(), sim.FaultsText(findings))
	})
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
	l := &halfLocks{held: [2]*lock.Held{sim.MustAcquire(t, failing, "half/released"), sim.MustAcquire(t, witness, "half/granted")}}
	l.ctx, l.cancel = context.WithCancel(t.Context())

	l.calls.Go(func() {
		if held, err := failing.Lock("half/granted").Acquire(l.ctx); err == nil {
			l.granted.Store(held)
			<-l.ctx.Done()
			_ = held.Release(sim.WithTimeout(t, time.Minute)) // it may be lost
		}
	})
	c.Await("the failing node waits", func() bool { return len(sim.LockQueue(t, witness, "half/granted")) == 2 })
	return l
}

func (l *halfLocks) release(t *testing.T) {
	for _, held := range l.held {
		l.calls.Go(func() { _ = held.Release(sim.WithTimeout(t, time.Second)) }) // it goes on in the background
	}
}

// check returns an error unless each lock is in use or free. It reads the state of a sound node,
// which takes no time.
func (l *halfLocks) check(on *kith.Node) error {
	names := []string{"half/released"}
	if held := l.granted.Load(); held == nil || held.Context().Err() != nil {
		names = append(names, "half/granted")
	}

	for _, name := range names {
		var taken bool
		if err := on.Sys().View(func(m *state.Machine) { _, taken = m.Queue(statepb.QueueName_LOCK, name) }); err != nil {
			return err
		}
		if taken {
			return fmt.Errorf("%s is neither in use nor free after %v", name, recoveryTime)
		}
	}
	return nil
}

func (l *halfLocks) end() {
	l.cancel()
	l.calls.Wait()
}
