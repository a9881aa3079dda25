package faults_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

// harmWatch checks No harm: sound nodes keep their sessions, locks, slots and shards, some node
// is ready, and leadership and votes settle.
type harmWatch struct {
	c      *kithtest.Cluster
	duties []*duties
	stop   func() // ends the sampling

	// These belong to the sampling until stop has returned.
	term             uint64
	voters           []string
	elections, votes []string // one text for each change
	workers          workerLog
}

// tolerance is what a fault may cost.
type tolerance struct {
	sound      []*kith.Node // they lose nothing
	shards     []int        // these may move anyway
	uncallable string       // this node hands its shards over
	elections  int          // new leaders that the fault calls for: 0 or 1
	votes      int          // votes that are given or taken

	exempt        map[*kith.Node]exemption // for sound nodes that lose their session
	moreElections allowance[int]
	clients       bool // renewals through some node can fail, or outlast a client's session
}

// duties are what one node holds.
type duties struct {
	node *kith.Node
	held *lock.Held
	slot *group.Member
	sets []shard.Status
}

// watchHarm gives each node a lock and a slot, and begins to count. Call it while all is well.
func watchHarm(t *testing.T, c *kithtest.Cluster) *harmWatch {
	t.Helper()
	nodes := c.Nodes()
	w := &harmWatch{c: c, duties: make([]*duties, len(nodes)), workers: make(workerLog)}

	var wg sync.WaitGroup
	errs := make([]error, len(nodes))
	for i, n := range nodes {
		wg.Go(func() { w.duties[i], errs[i] = takeDuties(sim.WithTimeout(t, time.Minute), n) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}

	leader := sim.AwaitLeader(t, c)
	w.term, w.voters = sim.Term(leader), sim.VoterNames(leader)

	ctx, cancel := context.WithCancel(t.Context())
	wg.Go(func() {
		for began := time.Now(); wakeup.Sleep(ctx, 500*time.Millisecond); {
			w.sample(time.Since(began))
		}
	})
	w.stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(w.stop)
	return w
}

func takeDuties(ctx context.Context, n *kith.Node) (*duties, error) {
	held, err := n.Lock("harm/" + n.Name()).Acquire(ctx)
	if err != nil {
		return nil, err
	}

	// In a shared group, the end of another node would be a grant to this one.
	slot, err := n.Group("harm/group/" + n.Name()).Join(ctx)
	if err != nil {
		return nil, err
	}

	sets, err := n.ShardSets()
	return &duties{n, held, slot, sets}, err
}

// sample notes changes of the leader, of its voters, and of the workers that it knows.
func (w *harmWatch) sample(after time.Duration) {
	for _, n := range w.c.Nodes() {
		s := n.Status().Consensus
		if s.State != "leader" || s.Term < w.term {
			continue
		}
		if s.Term > w.term {
			w.elections = append(w.elections, fmt.Sprintf("%s after %v", n.Name(), after))
		}

		voters := sim.VoterNames(n)
		for _, name := range slices.Concat(w.voters, voters) {
			if slices.Contains(w.voters, name) != slices.Contains(voters, name) {
				w.votes = append(w.votes, fmt.Sprintf("%s after %v", name, after))
			}
		}
		w.term, w.voters = s.Term, voters
		w.workers.note(n)
	}
}

// check fails the test if a fault has cost more than it may, and ends the watch. Call it while the
// fault lasts.
func (w *harmWatch) check(t *testing.T, may tolerance) {
	t.Helper()
	w.checkCluster(t, may)
	w.checkDuties(t, may)

	var releases sync.WaitGroup
	defer releases.Wait()
	for _, d := range w.duties {
		// They go on in the background.
		releases.Go(func() { _ = d.held.Release(sim.WithTimeout(t, time.Millisecond)) })
		releases.Go(func() { _ = d.slot.Leave(sim.WithTimeout(t, time.Millisecond)) })
	}
}

// checkCluster is the part of check for readiness, elections and votes. It ends the counting.
func (w *harmWatch) checkCluster(t *testing.T, may tolerance) {
	t.Helper()
	if err := anyReady(t, w.c.Nodes()); err != nil {
		t.Errorf("No harm: no node is ready:\n%v", err)
	}

	w.stop()
	if excess := len(w.elections) - may.elections; excess > 0 {
		may.moreElections.covering(excess).excuse(t,
			fmt.Errorf("against No harm: %d new leaders, want at most %d: %q", len(w.elections), may.elections, w.elections))
	}
	if len(w.votes) > may.votes {
		t.Errorf("No harm: %d changes of votes, want at most %d: %q", len(w.votes), may.votes, w.votes)
	}
}

// checkDuties is the part of check for what the sound nodes hold. It can be called repeatedly.
func (w *harmWatch) checkDuties(t *testing.T, may tolerance) {
	t.Helper()
	for _, d := range w.duties {
		if e, err := d.lost(may, w.workers); err != nil && slices.Contains(may.sound, d.node) {
			e.excuse(t, fmt.Errorf("against No harm: %s (%s) is sound, and has lost %w; new leaders: %q",
				d.node.Name(), d.node.Status().Consensus.State, err, w.elections))
		}
	}
}

// lost returns the first duty that the node no longer has, and what excuses that.
func (d *duties) lost(may tolerance, workers workerLog) (exemption, error) {
	if err := context.Cause(d.held.Context()); err != nil {
		return may.exempt[d.node], fmt.Errorf("its lock: %w", err)
	}
	if err := context.Cause(d.slot.Context()); err != nil {
		return may.exempt[d.node], fmt.Errorf("its slot: %w", err)
	}
	if d.node.Name() == may.uncallable {
		return notExempt, nil
	}

	sets, _ := d.node.ShardSets() // a node without state has none
	for _, before := range d.sets {
		i := slices.IndexFunc(sets, func(s shard.Status) bool { return s.Name == before.Name })
		if i < 0 {
			return notExempt, fmt.Errorf("the set %s", before.Name)
		}
		if loss := lostShards(d.node.Name(), before, sets[i], may); len(loss.shards) > 0 {
			loss.displaced += workers.ownedBetween(before, sets[i])
			return loss.exemption(may), fmt.Errorf("shards of %s: %+v", before.Name, loss)
		}
	}
	return notExempt, nil
}

// shardLoss describes the shards that a node's worker should have kept.
type shardLoss struct {
	shards      []int
	ofClient    bool // the worker has a client's session
	workerEnded bool
	hasShare    bool // it still has its part of an even distribution
	displaced   int  // the shards of the workers that have ended or cannot be called
}

func lostShards(node string, before, now shard.Status, may tolerance) (loss shardLoss) {
	for i, s := range before.Shards {
		if s.Owner == node && !s.Moving && now.Shards[i].Token != s.Token && !slices.Contains(may.shards, i) {
			loss.shards = append(loss.shards, i)
		}
	}

	for _, w := range before.Workers {
		i := slices.IndexFunc(now.Workers, func(other shard.Worker) bool { return other.Token == w.Token && !other.Leaving })
		switch {
		case w.Node == node:
			loss.ofClient, loss.workerEnded = w.Client != "", i < 0
			loss.hasShare = i >= 0 && now.Workers[i].Planned >= now.Count/len(before.Workers)
		case i < 0 || w.Node == may.uncallable:
			loss.displaced += w.Owned
		}
	}
	return loss
}

// workerLog has the most shards that each worker has owned.
type workerLog map[workerID]int

type workerID struct {
	set   string
	token uint64
}

func (l workerLog) note(n *kith.Node) {
	sets, _ := n.ShardSets() // a node that has stopped has none
	for _, s := range sets {
		for _, w := range s.Workers {
			id := workerID{s.Name, w.Token}
			l[id] = max(l[id], w.Owned)
		}
	}
}

// ownedBetween returns the shards of the workers that have both joined and ended between two looks at a
// set. A lasting fault can end several workers of one node in a row.
func (l workerLog) ownedBetween(before, now shard.Status) (shards int) {
	seen := slices.Concat(before.Workers, now.Workers)
	for id, owned := range l {
		if id.set == now.Name && !slices.ContainsFunc(seen, func(w shard.Worker) bool { return w.Token == id.token }) {
			shards += owned
		}
	}
	return shards
}

// anyReady returns nil if one of the nodes passes its readiness probe, and otherwise all errors.
func anyReady(t *testing.T, nodes []*kith.Node) error {
	ctx, cancel := context.WithTimeout(t.Context(), callTime)
	defer cancel()

	var probes sync.WaitGroup
	errs := make([]error, len(nodes))
	for i, n := range nodes {
		probes.Go(func() {
			if errs[i] = n.CheckReady(ctx); errs[i] == nil {
				cancel()
			}
		})
	}
	probes.Wait()

	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
