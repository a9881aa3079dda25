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
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

// harmWatch checks that sound nodes keep their sessions, locks, slots and shards, some node
// is ready, and leadership and votes settle.
type harmWatch struct {
	c      *kithtest.Cluster
	duties []*duties
	stop   func() // ends the sampling

	// These belong to the sampling until stop has returned.
	term             uint64
	voters           []string
	elections, votes []string // one text for each change
}

// stormElections is how many extra elections one fault may cause: a turn for each of five voters, and
// one as the fault ends.
const stormElections = 6

// tolerance is what a fault may cost.
type tolerance struct {
	sound      []*kith.Node // they lose nothing
	shards     []int        // these may move anyway
	uncallable string       // this node hands its shards over
	elections  int          // new leaders that the fault calls for: 0 or 1
	votes      int          // votes that are given or taken

	tally   tally // for what exceeds this
	reruns  int   // further elections that a directed test accepts; a random one counts them
	clients bool  // renewals through some node can fail, or outlast a client's session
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
	w := &harmWatch{c: c, duties: make([]*duties, len(nodes))}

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

// sample notes changes of the leader and of its voters.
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
	}
}

// check compares what a fault has cost with what it may, and ends the watch. Call it while the fault lasts.
func (w *harmWatch) check(t *testing.T, may tolerance) {
	t.Helper()
	w.checkCluster(t, may)
	w.checkDuties(t, may)
	w.end(t)
}

// end stops the counting, and releases the locks and slots.
func (w *harmWatch) end(t *testing.T) {
	w.stop()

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
		t.Errorf("no node is ready:\n%v", err)
	}

	w.stop()
	excess := len(w.elections) - may.elections
	if may.tally == strict {
		excess -= may.reruns
	}
	leaders := fmt.Errorf("%d new leaders, want %d: %q", len(w.elections), may.elections, w.elections)
	if excess > 0 {
		may.tally.add(t, extraElection, leaders)
	}
	if excess >= 3 {
		may.tally.add(t, manyElections, leaders)
	}
	if excess > stormElections {
		t.Errorf("leadership does not settle: %v", leaders)
	}
	if len(w.votes) > may.votes {
		t.Errorf("%d changes of votes, want at most %d: %q", len(w.votes), may.votes, w.votes)
	}
}

// checkDuties is the part of check for what the sound nodes hold. It can be called repeatedly.
func (w *harmWatch) checkDuties(t *testing.T, may tolerance) {
	t.Helper()
	for _, d := range w.duties {
		m, err := d.lost(may)
		if err == nil || !slices.Contains(may.sound, d.node) {
			continue
		}

		err = fmt.Errorf("%s (%s) is sound, and has lost %w; new leaders: %q", d.node.Name(), d.node.Status().Consensus.State, err, w.elections)
		if m == "" {
			t.Error(err)
		} else {
			may.tally.add(t, m, err)
		}
	}
}

// lost returns the first duty that the node no longer has. The miss is "" if no fault can explain that.
func (d *duties) lost(may tolerance) (miss, error) {
	if err := context.Cause(d.held.Context()); err != nil {
		return lostSession, fmt.Errorf("its lock: %w", err)
	}
	if err := context.Cause(d.slot.Context()); err != nil {
		return lostSession, fmt.Errorf("its slot: %w", err)
	}
	if d.node.Name() == may.uncallable {
		return "", nil
	}

	sets, _ := d.node.ShardSets() // a node without state has none
	for _, before := range d.sets {
		i := slices.IndexFunc(sets, func(s shard.Status) bool { return s.Name == before.Name })
		if i < 0 {
			return "", fmt.Errorf("the set %s", before.Name)
		}
		if lost := may.lostShards(d.node.Name(), before, sets[i]); len(lost) > 0 {
			cause, err := may.causeOfMove(d.node.Name(), before, sets[i]), fmt.Errorf("the shards %v of %s", lost, before.Name)
			if cause == "" {
				err = fmt.Errorf("%w\nbefore: %+v\nnow: %+v", err, before, sets[i])
			}
			return cause, err
		}
	}
	return "", nil
}

// lostShards returns the shards that a node's worker should have kept.
func (may tolerance) lostShards(node string, before, now shard.Status) (lost []int) {
	for i, s := range before.Shards {
		if s.Owner == node && !s.Moving && now.Shards[i].Token != s.Token && !slices.Contains(may.shards, i) {
			lost = append(lost, i)
		}
	}
	return lost
}

// causeOfMove says why a node that has kept its session has lost shards: its worker was a client's, or
// the loss of another worker has upset the balance. It returns "" if neither is the case.
func (may tolerance) causeOfMove(node string, before, now shard.Status) (cause miss) {
	for _, w := range before.Workers {
		i := slices.IndexFunc(now.Workers, func(other shard.Worker) bool { return other.Token == w.Token && !other.Leaving })
		switch own := w.Node == node; {
		case own && i < 0 && w.Client != "" && may.clients:
			return lostClientSession
		case own && (i < 0 || now.Workers[i].Planned < now.Count/len(before.Workers)):
			return ""
		case i < 0 || w.Node == may.uncallable:
			cause = extraMove
		}
	}
	return cause
}

// anyReady returns nil if one of the nodes passes its readiness probe, and otherwise all errors.
func anyReady(t *testing.T, nodes []*kith.Node) error {
	ctx, cancel := context.WithTimeout(t.Context(), callTime)
	defer cancel()

	errs := onEach(nodes, func(n *kith.Node) error {
		err := n.CheckReady(ctx)
		if err == nil {
			cancel()
		}
		return err
	})
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}
