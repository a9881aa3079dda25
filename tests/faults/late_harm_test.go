package faults_test

import (
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/tests/sim"
)

// randomVictim chooses a node, mostly the leader.
func (r *lateRun) randomVictim(leader *kith.Node) *kith.Node {
	if r.chance.IntN(4) != 0 {
		return leader
	}
	return r.anyOf(sim.OtherNodes(r.c, leader))
}

// takeOut gives a node a random outage, and checks that all others write within the limit.
func (r *lateRun) takeOut(victim *kith.Node, limit time.Duration) {
	o := nodeFaults[r.chance.IntN(len(nodeFaults))]
	r.t.Logf("%s: %s (%s) %s", time.Now().Format(time.StampMilli), victim.Name(), victim.Status().Consensus.State, o.name)
	if o.ends {
		r.shards.nodeStopped(victim.Name())
	}
	o.apply(r.c, victim.Name())
	r.budget.tally.checkWrites(r.t, sim.OtherNodes(r.c, victim), within(limit))
}

// checkFailureOfLateNode makes one node late, and takes it out before the cluster has adapted. All
// others are sound and punctual, so they should lose nothing. The cluster is whole again afterwards.
func (r *lateRun) checkFailureOfLateNode() {
	t, c := r.t, r.c
	harm, leader := watchHarm(t, c), sim.AwaitLeader(t, c)
	victim := r.randomVictim(leader)
	l := busyLoad{nodes: []string{victim.Name()}, delay: r.between(stepDelay/2, 3*stepDelay/2), ramp: r.between(0, 4*time.Second)}
	may := tolerance{tally: r.budget.tally, sound: sim.OtherNodes(c, victim), elections: l.handOvers(leader)}

	stop := r.start(l)
	time.Sleep(l.ramp + r.between(0, 3*time.Second))
	r.takeOut(victim, recoveryTime)
	time.Sleep(kith.DefaultSessionTTL)
	harm.check(t, may)

	stop()
	healAll(t, c, r.names)
}

// checkFailureUnderLoad takes a node out of a cluster that has adapted to a load. A late node is
// sound, so all others should keep what the load has left them.
func (r *lateRun) checkFailureUnderLoad(l busyLoad, harm *harmWatch) {
	var intact []*kith.Node
	for _, d := range harm.duties {
		if _, err := d.lost(tolerance{}); err == nil {
			intact = append(intact, d.node)
		}
	}

	var victim *kith.Node
	if r.chance.IntN(3) != 0 || l.delay > rampDelay {
		victim = r.checkCrash(l)
	} else {
		victim = r.randomVictim(sim.AwaitLeader(r.t, r.c))
		r.takeOut(victim, calmTime)
		time.Sleep(kith.DefaultSessionTTL)
		defer r.c.Heal()
		defer r.c.Resume(victim.Name())
	}
	harm.checkDuties(r.t, tolerance{tally: r.budget.tally, sound: slices.DeleteFunc(intact, func(n *kith.Node) bool { return n == victim })})
}
