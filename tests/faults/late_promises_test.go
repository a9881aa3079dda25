package faults_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

const (
	// lateWriteHops is how many scheduling delays a write may take: the request, the entry, its fsync,
	// the answer and the commit each wait for a processor, and as long for the write before.
	lateWriteHops = 10
	// calmTime is how long sessions may stay long after a load.
	calmTime = 2 * time.Minute
)

// checkPromises applies one load to a cluster without other faults.
func (r *lateRun) checkPromises() {
	t, c := r.t, r.c
	c.AwaitAlive()
	l, harm := r.randomLoad(), watchHarm(t, c)
	time.Sleep(r.between(time.Second, 4*time.Second))
	leader := sim.AwaitLeader(t, c)

	stopWatching := r.watchNodes(l)
	defer stopWatching()
	stopLoad := r.start(l)
	defer stopLoad()
	if r.chance.IntN(2) == 0 {
		defer writeInTurns(t, c, nil)()
	}

	may := tolerance{tally: r.budget.tally, sound: c.Nodes(), elections: l.handOvers(leader)}
	time.Sleep(l.ramp + 2*recoveryTime)
	if !l.isFree() {
		may.sound = nil
		r.shards.awaitSlowBalance(len(r.names), "recovered-", lateWriteHops*l.delay)
	}
	r.checkService(l)

	if r.chance.IntN(4) != 0 {
		harm.checkCluster(t, may)
		harm.checkDuties(t, may)
		stopWatching()
		r.checkFailureUnderLoad(l, harm)
		return
	}

	stopLoad()
	time.Sleep(calmTime)
	harm.check(t, may)
	stopWatching()
	awaitCleanDoctor(t, c, r.budget, c.Nodes()[0], cleanTime)

	leader = sim.AwaitLeader(t, c)
	r.checkTakeover("a power loss", r.anyOf(sim.OtherNodes(c, leader)), leader, c.PowerOff, kith.DefaultSessionTTL*11/10)
}

func (r *lateRun) anyOf(nodes []*kith.Node) *kith.Node { return nodes[r.chance.IntN(len(nodes))] }

// watchNodes checks what must hold at any time, until stop is called.
func (r *lateRun) watchNodes(l busyLoad) (stop func()) {
	unready := strict
	if !l.isFree() { // such a jump can leave the cluster without a leader for a while
		unready = r.budget.tally
	}

	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(r.t.Context())
	for _, n := range r.c.Nodes() {
		wg.Go(func() { r.watchSessions(ctx, n) })
		wg.Go(func() { r.watchMembers(ctx, n) })
		wg.Go(func() { r.watchShards(ctx, n) })
		wg.Go(func() {
			if err := r.watchProbe(ctx, n, "/livez"); err != nil {
				r.t.Error(err)
			}
		})
		wg.Go(func() { unready.add(r.t, lateProgress, r.watchProbe(ctx, n, "/readyz")) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// fail fails the test, with the time for the log.
func (r *lateRun) fail(n *kith.Node, format string, args ...any) {
	r.t.Helper()
	r.t.Errorf("%s: %s (%s): "+format, append([]any{time.Now().Format(time.StampMilli), n.Name(), n.Status().Consensus.State}, args...)...)
}

// watchSessions counts it if n loses a second session. The first is left to watchHarm.
func (r *lateRun) watchSessions(ctx context.Context, n *kith.Node) {
	for lost := 0; ctx.Err() == nil; sim.Pause(ctx) {
		s, err := n.Sys().Session(ctx)
		if err != nil {
			continue
		}

		select {
		case <-ctx.Done():
		case <-s.Context.Done():
			if lost++; lost > 1 {
				r.budget.tally.add(r.t, secondLostSession, fmt.Errorf("%s: %w", n.Name(), context.Cause(s.Context)))
				return
			}
		}
	}
}

func (r *lateRun) watchMembers(ctx context.Context, n *kith.Node) {
	for view := range n.WatchMembers(ctx) {
		for _, change := range view.Changes {
			if change.Kind == membership.Failed || change.Kind == membership.Forgotten {
				r.fail(n, "gossip reports %s as %v", change.Member.Name, change.Kind)
				return
			}
		}
	}
}

func (r *lateRun) watchShards(ctx context.Context, n *kith.Node) {
	for counted := false; wakeup.Sleep(ctx, 2*time.Second); {
		s, _ := r.shards.set(n).Status() // a set without workers has none
		if i := slices.IndexFunc(s.Shards, func(i shard.Info) bool { return i.Quarantine != "" || i.Failed > 0 }); i >= 0 {
			r.fail(n, "a shard is blamed: %+v", s.Shards[i])
			return
		}
		if i := slices.IndexFunc(s.Shards, func(i shard.Info) bool { return i.Suspect }); i >= 0 && !counted {
			r.budget.tally.add(r.t, suspectShard, fmt.Errorf("%+v", s.Shards[i]))
			counted = true
		}
		if i := slices.IndexFunc(s.Workers, func(w shard.Worker) bool { return w.Failing || w.Unreachable }); i >= 0 {
			r.fail(n, "a worker is blamed: %+v", s.Workers[i])
			return
		}
	}
}

// watchProbe returns the first failure of a probe, or nil when ctx ends.
func (r *lateRun) watchProbe(ctx context.Context, n *kith.Node, path string) error {
	for wakeup.Sleep(ctx, 5*time.Second) {
		if reply := sim.AskAPI(r.t, n, path); reply.Code != http.StatusOK {
			return fmt.Errorf("%s: %s of %s: %d %s", time.Now().Format(time.StampMilli), path, n.Name(), reply.Code, reply.Body)
		}
	}
	return nil
}

// delayFor returns the scheduling delay that may slow the calls of n: none if n and a majority of
// the running voters have time.
func (l busyLoad) delayFor(n *kith.Node, stopped ...string) time.Duration {
	if l.hits(n.Name()) || l.hitsMajority(sim.VoterNames(n), stopped...) {
		return l.delay
	}
	return 0
}

// checkService checks that all nodes write, that all shards answer, and what doctor finds then.
func (r *lateRun) checkService(l busyLoad) {
	limit := func(n *kith.Node) time.Duration { return lateWriteHops * (r.budget.write() + l.delayFor(n)) }
	if !r.budget.tally.checkWrites(r.t, r.c.Nodes(), limit) {
		time.Sleep(cleanTime) // doctor is right to report that
	}
	r.shards.callEachShard(r.shards.set(r.anyOf(r.c.Nodes())), "late-")
	r.checkDoctor(l)
}

// checkDoctor checks that doctor blames the program, and nothing else.
func (r *lateRun) checkDoctor(l busyLoad) {
	n := r.anyOf(r.c.Nodes())
	findings := findFaults(r.t, r.c, r.budget, n)
	others := slices.DeleteFunc(slices.Clone(findings), func(f kithtype.Finding) bool { return f.Code == "program-busy" })
	if len(others) > 0 {
		r.fail(n, "doctor finds:\n%s", sim.FaultsText(others))
	}
	if l.delay >= stepDelay && len(others) == len(findings) {
		r.fail(n, "doctor does not find the busy program")
	}
}

// checkCrash checks that the takeover after a crash does not wait for a stretched session, and
// that the crash of a follower makes no late node the leader.
func (r *lateRun) checkCrash(l busyLoad) (victim *kith.Node) {
	leader := sim.AwaitLeader(r.t, r.c)
	victim = r.anyOf(sim.OtherNodes(r.c, leader))

	// The voters notice the reset, dial, and report the refusal. Then the leader writes.
	const hops = 3 + lateWriteHops
	r.checkTakeover("a crash", victim, leader, r.c.Kill, time.Second+hops*l.delayFor(leader, victim.Name()))

	time.Sleep(lateWriteHops * l.delay)
	if next := sim.AwaitLeader(r.t, r.c); next != leader && l.hits(next.Name()) {
		r.fail(next, "it has replaced %s after the crash of %s", leader.Name(), victim.Name())
	}
	return victim
}

// checkTakeover stops a node, and fails the test unless the witness sees its session end in time.
func (r *lateRun) checkTakeover(fault string, victim, witness *kith.Node, stop func(name string), limit time.Duration) {
	sim.SetEphemeral(r.t, victim, "late/alive")
	deleted := sim.WatchDeletion(r.t, witness, "late/alive")

	r.shards.nodeStopped(victim.Name())
	stopped := time.Now()
	stop(victim.Name())
	if took, _ := deleted(stopped, calmTime); took > limit {
		r.fail(witness, "the takeover after %s of %s took %v, want at most %v", fault, victim.Name(), took, limit)
	}
}
