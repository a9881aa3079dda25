package cluster_test

import (
	"context"
	"errors"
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
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtype"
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
	},
	{
		name: "DNS is silent, and its connections are reset",
		apply: func(c *kithtest.Cluster, node, other string) {
			c.SilenceDNS(node, other)
			c.ResetConnections(node)
		},
		harmless: true,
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

// checkHalfFailure checks Progress, Truth and No harm in a cluster of randomCluster whose other
// faults have ended: under a random strain, or a random half failure.
func checkHalfFailure(t *testing.T, c *kithtest.Cluster, chance *rand.Rand) {
	t.Helper()
	for _, n := range c.Nodes() {
		c.SetWallClock(n.Name(), 0)
	}

	awaitCleanDoctor(t, c, c.Nodes()[0])
	if t.Failed() {
		return
	}

	node := c.Nodes()[chance.IntN(len(c.Nodes()))]
	switch kind := chance.IntN(20); {
	case kind == 0: // it takes longest
		checkLossyFollower(t, c)
		// The simulation keeps the delays of segments that are under way, and doctor rightly
		// reports a member that must work steadily for a minute or two before it votes again.
		awaitCleanDoctorWithin(t, c, node, 3*time.Minute)
		return
	case kind < 8:
		strains[chance.IntN(len(strains))].check(t, c, node)
	default:
		checkRandomHalfFailure(t, c, chance)
		return
	}
	awaitCleanDoctor(t, c, node)
}

// checkLossyFollower checks that leadership and votes settle while the links of a voter keep
// failing and recovering.
func checkLossyFollower(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	lossy := nodeByRole(t, c, "follower")
	t.Logf("%s (follower): it loses packets", lossy.Name())
	// It loses its vote, gets it back once, and loses it again (S6). Each change moves two votes.
	may := tolerance{sound: outlastingElection(t, awaitLeader(t, c), otherNodes(c, lossy)), elections: 4, votes: 6}
	harm := watchHarm(t, c)

	setPathsOf(c, lossy, memnet.Conditions{Delay: 50 * time.Millisecond, Loss: 0.4})
	defer setPathsOf(c, lossy, lan)
	defer writeInTurns(t, c, nil)()

	time.Sleep(2 * time.Minute)
	harm.check(t, may)
}

func checkRandomHalfFailure(t *testing.T, c *kithtest.Cluster, chance *rand.Rand) {
	t.Helper()
	f := randomHalfFailure(t, c, chance)
	witness, heal := f.endure(t, c)
	defer heal()

	if f.stuck && len(c.Peers().Peers) == sizeWithSpare {
		for deadline := time.Now().Add(recoveryTime); slices.Contains(voterNames(witness), f.node.Name()); pause(t.Context()) {
			if time.Now().After(deadline) {
				t.Errorf("Progress: %s stores nothing, and keeps its vote beside a spare", f.node.Name())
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
	fault, leader := faults[chance.IntN(len(faults))], awaitLeader(t, c)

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

// sound returns the nodes that must keep working. Leadership moves only for the sake of voters, so
// a node without a vote depends on its link to the leader.
func (f halfFailure) sound(c *kithtest.Cluster, leader *kith.Node) []*kith.Node {
	return slices.DeleteFunc(c.Nodes(), func(n *kith.Node) bool {
		if f.link {
			return f.hits(leader) && f.hits(n) && !votes(n)
		}
		return n == f.node && !f.harmless
	})
}

func (f halfFailure) hits(n *kith.Node) bool { return n == f.node || f.link && n == f.other }

// tolerance returns what the fault may cost.
func (f halfFailure) tolerance(t *testing.T, c *kithtest.Cluster, leader *kith.Node) tolerance {
	may := tolerance{sound: f.sound(c, leader)}
	if !f.link && f.harmless {
		if f.uncallable {
			may.uncallable = f.node.Name()
		}
		return may
	}

	if votes(f.node) && !f.link {
		may.votes = 2 // a spare takes its place
	}
	if f.hits(leader) && (!f.link || votes(f.node) && votes(f.other)) {
		may.elections = 2 // the former leader can win once more, with the longer log
		may.sound = outlastingElection(t, leader, may.sound)
	}
	return may
}

// check applies the fault to a cluster in which all is well, checks Progress, Truth and No harm,
// and heals it.
func (f halfFailure) check(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	_, heal := f.endure(t, c)
	heal()
}

// endure is check, but the fault and the load last until heal is called. witness is a sound node.
func (f halfFailure) endure(t *testing.T, c *kithtest.Cluster) (witness *kith.Node, heal func()) {
	t.Helper()
	t.Log(f)
	leader := awaitLeader(t, c)
	sound, may := f.sound(c, leader), f.tolerance(t, c, leader)
	witness = sound[slices.IndexFunc(sound, func(n *kith.Node) bool { return n != f.node })]
	harm, locks := watchHarm(t, c), holdAndAwait(t, c, f.node, witness)

	limit := recoveryTime
	if hasSlowDisks(c, 250*time.Millisecond) && may.elections > 0 { // it takes up to eight seconds
		limit *= 2
	}

	f.apply(c, f.node.Name(), f.other.Name())
	began := time.Now()
	stop := writeOnAllNodes(t, c)
	time.Sleep(time.Second)
	locks.release(t)

	var checks sync.WaitGroup
	time.Sleep(time.Until(began.Add(limit - callTime)))
	for _, n := range sound {
		checks.Go(func() {
			err := tryWrite(t, n)
			if err != nil && f.hits(n) && n.Status().Consensus.Behind > 0 { // results follow what it has missed
				err = tryWrite(t, n)
			}
			if err != nil {
				t.Errorf("Progress: %s cannot write within %v: %v", n.Name(), limit, err)
			}
		})
	}
	impaired := true
	if f.latent {
		checks.Go(func() { impaired = tryWrite(t, f.node) != nil || f.link && tryWrite(t, f.other) != nil })
	}

	time.Sleep(time.Until(began.Add(limit)))
	checks.Go(func() { locks.check(t, witness) })
	findings := findFaults(t, c, witness)
	checks.Wait()

	if impaired && !blames(findings, f.node.Name()) && !(f.link && blames(findings, f.other.Name())) {
		t.Errorf("Truth: doctor on %s does not name %s:\n%s", witness.Name(), f.node.Name(), faultsText(findings))
	}
	harm.check(t, may)

	return witness, func() {
		stop()
		c.Heal()
		locks.end()
		awaitCleanDoctor(t, c, witness)
	}
}

// callTime is the time that a write or an acquisition may take on a slow cluster.
const callTime = 6 * time.Second

func tryWrite(t *testing.T, n *kith.Node) error {
	_, err := n.KV().Set(withTimeout(t, callTime), "half/progress", nil)
	return err
}

// hasSlowDisks reports whether most fsyncs of some node take so long.
func hasSlowDisks(c *kithtest.Cluster, sync time.Duration) bool {
	return slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return n.Status().Consensus.SyncP50 >= sync })
}

// findFaults returns the findings of doctor, without the warnings about what a seed has chosen:
// disks that are or were slow, and a mixture of election timeouts.
func findFaults(t *testing.T, c *kithtest.Cluster, on *kith.Node) []kithtype.Finding {
	t.Helper()
	slow := slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return n.Status().Consensus.SyncP99 >= 50*time.Millisecond })
	return slices.DeleteFunc(diagnose(t, c, on), func(f kithtype.Finding) bool {
		return (slow && f.About == "disks" || f.About == "sessions") && f.Level == kithtype.LevelWarning
	})
}

// awaitCleanDoctor fails the test unless doctor finds nothing soon.
func awaitCleanDoctor(t *testing.T, c *kithtest.Cluster, on *kith.Node) {
	t.Helper()
	awaitCleanDoctorWithin(t, c, on, 2*recoveryTime)
}

func awaitCleanDoctorWithin(t *testing.T, c *kithtest.Cluster, on *kith.Node, limit time.Duration) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for pause := time.Second; ; pause = min(2*pause, 8*time.Second) {
		time.Sleep(pause)
		faults := faultsText(findFaults(t, c, on))
		if faults == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("Truth: all is well, and doctor on %s finds:\n%s", on.Name(), faults)
			return
		}
	}
}

// writeOnAllNodes writes up to 50 KiB per second, in values that need several packets.
func writeOnAllNodes(t *testing.T, c *kithtest.Cluster) (stop func()) {
	return writeInTurns(t, c, randomBytes(10<<10))
}

// writeInTurns writes a value up to five times per second, through one node after the other.
func writeInTurns(t *testing.T, c *kithtest.Cluster, value []byte) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	nodes := c.Nodes()

	var writers sync.WaitGroup
	for i, n := range nodes {
		writers.Go(func() {
			for time.Sleep(time.Duration(i) * 200 * time.Millisecond); ctx.Err() == nil; {
				next := time.Now().Add(time.Duration(len(nodes)) * 200 * time.Millisecond)
				call, cancel := context.WithTimeout(ctx, callTime)
				_, _ = n.KV().Set(call, "half/load", value)
				cancel()
				wakeup.Sleep(ctx, time.Until(next))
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
	session context.Context // of the witness
	calls   sync.WaitGroup
}

func holdAndAwait(t *testing.T, c *kithtest.Cluster, failing, witness *kith.Node) *halfLocks {
	t.Helper()
	l := &halfLocks{held: [2]*lock.Held{mustAcquire(t, failing, "half/released"), mustAcquire(t, witness, "half/granted")}}
	l.session = sessionContext(t, witness)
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
	timeout := callTime
	if l.session.Err() != nil { // a new one is a further write
		timeout *= 2
	}

	for _, name := range []string{"half/released", "half/granted"} {
		if held := l.granted.Load(); name == "half/granted" && held != nil && held.Context().Err() == nil {
			continue
		}

		ctx := withTimeout(t, timeout)
		held, err := witness.Lock(name).Acquire(ctx)
		if errors.Is(err, kith.ErrSessionEnded) && hasShortSession(witness) { // on a slow link to the leader
			if all := lockQueue(t, witness, name); len(all) == 0 || all[0].Node == witness.Name() {
				continue
			}
		}
		if err != nil {
			t.Errorf("Progress: %s is neither in use nor free: %v", name, err)
			continue
		}
		_ = held.Release(ctx) // it goes on in the background
	}
}

func (l *halfLocks) end() {
	l.cancel()
	l.calls.Wait()
}
