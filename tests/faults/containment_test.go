package faults_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

// A cluster is settled when it has had no fault for one of these times.
const (
	formedTime = 5 * time.Second  // since all nodes of a new cluster were ready
	settleTime = 30 * time.Second // since it has recovered
)

// longestTimelyTTL is how far the sessions of timely nodes may stretch.
const longestTimelyTTL = 20 * time.Second

// nodeFault is a way in which a whole node fails.
type nodeFault struct {
	name  string
	apply func(c *kithtest.Cluster, node string)
	ends  bool // the process ends
	// renews is how long the node goes on renewing its session.
	renews time.Duration
}

var (
	nodeFaults = []nodeFault{
		{name: "is paused", apply: (*kithtest.Cluster).Pause},
		{name: "is cut off", apply: func(c *kithtest.Cluster, node string) { c.Partition([]string{node}) }},
		{name: "loses power", apply: (*kithtest.Cluster).PowerOff, ends: true},
		{name: "is killed", apply: (*kithtest.Cluster).Kill, ends: true},
	}
	hungDisk = nodeFault{name: "has a hung disk", apply: (*kithtest.Cluster).HangDisk, renews: 3 * time.Second}
)

// An outage is one of the faults that Containment names, on one node.
type outage struct {
	nodeFault
	node  string
	idle  bool          // no caller writes before the fault
	phase time.Duration // a further wait, so that the fault meets renewals and reports at any moment
}

// contains reports whether Containment applies to an outage that follows a time without faults. It
// looks only at what the test injects.
func (b *budget) contains(calm time.Duration) bool {
	return b.isOrdinary() && (calm >= settleTime || calm >= formedTime && !b.earlierFaults)
}

// TestContainment gives one node of an ordinary cluster an outage. Every fiftieth seed repeats it with
// one leader after the other, which uses up the budget of moves.
func TestContainment(t *testing.T) {
	forSeeds(t, *faultsSeeds, func(t *testing.T, seed uint64) {
		chance := rand.New(rand.NewPCG(seed, 5))
		size, b := []int{3, 3, 3, sim.SizeWithSpare, 5}[chance.IntN(5)], timelyBudget(chance)
		b.late = timelyDelay(chance)
		t.Logf("%d nodes, %+v, syncs take %v, late by %v", size, b.network, b.sync, b.late)

		opts := kithtest.Options{Seed: seed, Conditions: b.network, Drift: randomDrift(size, chance), Logger: faultsLogger()}
		if seed%5 != 1 { // TLS costs the simulation much time
			opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }
		}
		kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sim.AddObservers(c, chance.IntN(3)/2)

			// In half of the seeds, only some nodes have the slow disks and the scheduling delay.
			slow := nodeNames(c)
			if chance.IntN(2) == 0 {
				slow = slices.DeleteFunc(slow, func(string) bool { return chance.IntN(2) == 0 })
			}
			slowDown := func() {
				sim.SlowSyncs(c, slow, b.sync)
				for _, name := range slow {
					c.SetSchedulingDelay(name, b.late)
				}
			}

			slowDown()
			o := randomOutage(t, c, chance)
			heal := o.endure(t, c, b, formedTime)
			for i := 0; seed%50 == 0 && i < 3; i++ {
				heal()
				slowDown()
				o.node = sim.AwaitLeader(t, c).Name()
				heal = o.endure(t, c, b, settleTime)
			}
		})
	})
}

// nodeNames returns the names of the running nodes, with the observers last.
func nodeNames(c *kithtest.Cluster) (names []string) {
	for _, n := range c.Nodes() {
		names = append(names, n.Name())
	}
	return names
}

// randomOutage chooses a fault and its node, which is mostly the leader.
func randomOutage(t *testing.T, c *kithtest.Cluster, chance *rand.Rand) outage {
	t.Helper()
	node := sim.AwaitLeader(t, c).Name()
	if names := nodeNames(c); chance.IntN(2) == 0 {
		node = names[chance.IntN(len(names))]
	}

	faults := slices.Clone(nodeFaults)
	if !isObserver(c, node) {
		faults = append(faults, hungDisk)
	}
	return outage{
		nodeFault: faults[chance.IntN(len(faults))],
		node:      node,
		idle:      chance.IntN(2) == 0,
		phase:     time.Duration(chance.Int64N(int64(2 * time.Second))),
	}
}

// endure leaves a sound cluster calm for some time, applies the outage, and checks Containment. heal ends
// the outage, and checks Recovery.
func (o outage) endure(t *testing.T, c *kithtest.Cluster, b *budget, calm time.Duration) (heal func()) {
	t.Helper()
	if !b.contains(calm) {
		t.Fatalf("Containment does not apply after %v with %+v", calm, b)
	}
	t.Logf("covered %q", "a node "+o.name)
	names, victim := nodeNames(c), c.Node(o.node)
	others := sim.OtherNodes(c, victim)

	due := time.Now().Add(calm + o.phase)
	harm, held := watchHarm(t, c), sim.MustAcquire(t, victim, "outage")
	session := sim.NoError(victim.Sys().Session(t.Context()))
	stop := func() {}
	if !o.idle {
		time.Sleep(time.Until(due) - 5*time.Second)
		stop = writeInTurns(t, c, nil)
	}
	time.Sleep(time.Until(due))

	status := victim.Status().Consensus
	t.Logf("%s: %s (%s) %s; idle: %v", time.Now().Format(time.StampMilli), o.node, status.State, o.name, o.idle)
	o.apply(c, o.node)

	var checks sync.WaitGroup
	checks.Go(func() { o.checkTakeover(t, b, held, others[0], session.ID) })
	checks.Go(func() { strict.checkWrites(t, others, within(recoveryTime)) })
	time.Sleep(recoveryTime)
	if !status.Observer { // one that has gone is forgotten
		witness := others[len(others)-1]
		if findings := findFaults(t, c, b, witness); !sim.Blames(findings, o.node) {
			t.Errorf("doctor on %s does not name %s:\n%s", witness.Name(), o.node, sim.FaultsText(findings))
		}
	}
	checks.Wait()
	stop()
	harm.checkDuties(t, tolerance{sound: others})
	harm.end(t) // Containment does not limit elections

	return func() {
		b.earlierFaults = true
		healAll(t, c, names)
		sim.CheckCluster(t, c)
		awaitCleanDoctor(t, c, b, others[0], cleanTime)
	}
}

// checkTakeover waits for the lock of a node that has just failed. It fails the test if that takes
// longer than the TTL and a few writes, from the node's last renewal or from the last election.
func (o outage) checkTakeover(t *testing.T, b *budget, held *lock.Held, waiter *kith.Node, session uint64) {
	ctx, cancel := context.WithTimeout(t.Context(), deadTime)
	from, ttl := time.Now().Add(o.renews), kith.DefaultSessionTTL

	const interval = 250 * time.Millisecond
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for term := sim.Term(waiter); wakeup.Sleep(ctx, interval); {
			_ = waiter.Sys().View(func(m *state.Machine) { // it can stretch just as the node fails
				s, _ := m.Session(session)
				ttl = max(ttl, time.Duration(s.TTL)*time.Millisecond)
			})
			if s := waiter.Status().Consensus; s.Term > term && s.Leader != "" {
				term, from = s.Term, time.Now().Add(max(0, time.Until(from)))
			}
		}
	})
	next, err := waiter.Lock("outage").Acquire(ctx)
	cancel()
	sampler.Wait()
	if err != nil {
		t.Errorf("the lock of %s has not passed on: %v", o.node, err)
		return
	}
	defer next.Release(sim.WithTimeout(t, callTime))

	if held.Context().Err() == nil && !o.ends {
		t.Errorf("Safety: %s and %s hold the lock", o.node, waiter.Name())
	}

	if ttl > longestTimelyTTL {
		t.Errorf("the session has stretched to %v", ttl)
	}

	// The leader adds 1 % to the TTL, and its clock may be slow by as much. It commits the first entry of
	// its term before the TTL, and the end of the session after it. Each may wait for another write.
	limit := ttl + ttl/50 + interval + 2*(2*b.write()+lateWriteHops*b.late)
	took := time.Since(from)
	if t.Log("the takeover has taken", took, "with a TTL of", ttl); took > limit {
		t.Errorf("want at most %v", limit)
	}
}
