package shard

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
)

// Workers check each other's message ports, so that an owner that cannot be called loses its shards.
// Each checks its neighbors in the order of names, and all check a node that one of them has
// reported. A check sends nothing while there is a connection, which has heartbeats of its own.

const (
	probeInterval, probeTimeout = 2 * time.Second, 2 * time.Second

	// probesToReport is how many checks must fail in a row before a node is reported.
	probesToReport = 2
	// probesToKeep is how many failures show that a node is down for long, or flaps. With fewer, one
	// success withdraws the report, so that no shards move after a short outage.
	probesToKeep = 4
	// probesToClear is how many checks must succeed in a row before the failures are forgotten.
	probesToClear = 4

	// reportsSettle is how long the reports must agree before shards move. The reports of two nodes
	// that have lost each other arrive one after the other, and the first must not decide.
	reportsSettle = probeInterval + probeTimeout

	probedNeighbors = 2
	maxWitnesses    = 3
)

// prober is the state of a localMember that concerns the message ports of other workers.
type prober struct {
	nodes    map[string]probed
	isolated int // rounds in a row in which it has reached no node

	probing *command        // nil if there is none
	results map[string]bool // of probing: whether each node was reached
	targets []string        // of probing; the other results are those of witnesses
	next    time.Time
}

// probed is a node whose last checks have not all succeeded.
type probed struct {
	failures  int
	successes int // since the last failure
}

// after returns the state after another check.
func (p probed) after(reached bool) probed {
	switch {
	case !reached:
		return probed{failures: p.failures + 1}
	case p.failures < probesToReport, p.successes+1 == probesToClear:
		return probed{}
	}
	return probed{p.failures, p.successes + 1}
}

func (p probed) isReported() bool {
	return p.failures >= probesToKeep || p.failures >= probesToReport && p.successes == 0
}

// record takes the results of a round of checks. If it has reached no node, the fault is probably this
// node's own. Then the round counts only against the nodes that other workers report too.
func (p *prober) record(targets []string, reached map[string]bool, reportedByOthers func(node string) bool) {
	// Once all other nodes are targets, those beyond the neighbors take the place of witnesses.
	hasWitness := len(reached) > min(len(targets), probedNeighbors)
	if hasWitness && !slices.Contains(slices.Collect(maps.Values(reached)), true) {
		p.isolated++
	} else {
		p.isolated = 0
	}

	nodes := make(map[string]probed)
	for _, node := range targets {
		state := p.nodes[node]
		if p.isolated == 0 || reportedByOthers(node) {
			state = state.after(reached[node])
		}
		if state != (probed{}) {
			nodes[node] = state
		}
	}
	p.nodes = nodes
}

// report returns the nodes that this worker cannot call, sorted, and whether it can call none.
func (p *prober) report() (unreached []string, isolated bool) {
	for node, state := range p.nodes {
		if state.isReported() {
			unreached = append(unreached, node)
		}
	}

	if p.isolated >= probesToReport || p.isolated > 0 && unreached != nil {
		return nil, true
	}
	slices.Sort(unreached)
	return unreached, false
}

// probe begins the next round of checks when it is due.
func (m *localMember) probe() {
	p := &m.prober
	if p.probing != nil {
		if !isClosed(p.probing.done) {
			return
		}
		p.record(p.targets, p.results, func(node string) bool {
			return m.anyOther(func(w member) bool { return slices.Contains(w.Unreached, node) })
		})
		p.probing = nil
	}

	if m.probeTargets == nil || m.isLeaving() {
		*p = prober{}
		return
	}
	if !m.due(p.next) {
		return
	}

	targets, results := m.probeTargets, make(map[string]bool)
	p.targets, p.results, p.next = targets, results, time.Now().Add(probeInterval)
	p.probing = m.background(m.mailbox.signal, func() (*queue.Slot, error) {
		manager := m.set.manager
		if !manager.reach(m.ctx, targets, results) {
			manager.reach(m.ctx, manager.witnesses(targets), results)
		}
		return nil, nil
	})
}

// noteUnreachable takes the nodes that are unreachable according to the latest reports.
func (m *localMember) noteUnreachable(nodes map[string]bool) {
	if !maps.Equal(nodes, m.reported) {
		m.reported, m.reportedAt = nodes, time.Now()
	}
}

// settleUnreachable acts on reports that have stayed the same for long enough.
func (m *localMember) settleUnreachable() {
	if !maps.Equal(m.unreachable, m.reported) && m.overdue(m.reportedAt.Add(reportsSettle), late.Handshake+late.Commit) {
		m.unreachable = m.reported
		m.updateStandings()
	}
}

// reach adds to results whether each node can be called, and reports whether any can.
func (m *Manager) reach(ctx context.Context, nodes []string, results map[string]bool) bool {
	reached := make([]bool, len(nodes))
	var checks sync.WaitGroup
	for i, node := range nodes {
		checks.Go(func() {
			ctx, cancel := m.late.With(node).WithTimeoutCause(ctx, probeTimeout, late.Handshake, context.DeadlineExceeded)
			defer cancel()

			err := m.messages.Peer(node).Await(ctx)
			reached[i] = err == nil || errors.Is(err, outcome.ErrNoMessages) // this node cannot know
		})
	}
	checks.Wait()

	for i, node := range nodes {
		results[node] = reached[i]
	}
	return slices.Contains(reached, true)
}

// witnesses returns a few members of the cluster other than this node and the targets.
func (m *Manager) witnesses(targets []string) (nodes []string) {
	_ = m.replica.View(func(machine *state.Machine) { // without a state there are none
		for _, other := range machine.Cluster().GetMembers() {
			if len(nodes) < maxWitnesses && other.Name != m.queues.Name() && !slices.Contains(targets, other.Name) {
				nodes = append(nodes, other.Name)
			}
		}
	})
	return nodes
}

// probeTargets returns the nodes that a worker on self checks. A set that takes no calls has none.
func probeTargets(self string, workers []workerRecord) (targets []string) {
	if !slices.ContainsFunc(workers, func(w workerRecord) bool { return w.Handles }) {
		return nil
	}

	probes, suspect := map[string]bool{self: true}, make(map[string]bool)
	for _, w := range workers {
		probes[w.Node] = probes[w.Node] || w.Reports && !w.Isolated
		for _, node := range w.Unreached {
			suspect[node] = true
		}
	}

	ring := slices.Sorted(maps.Keys(probes))
	at, neighbors := slices.Index(ring, self), 0
	for _, node := range slices.Concat(ring[at+1:], ring[:at]) {
		if suspect[node] || neighbors < probedNeighbors {
			targets = append(targets, node)
		}
		if probes[node] && !suspect[node] {
			neighbors++
		}
	}
	return targets
}

// unreachableNodes returns the nodes that more than half of the other nodes cannot call. Nodes that
// check nothing, or reach none, have no say.
func unreachableNodes(workers []workerRecord) map[string]bool {
	reporters, judges := make(map[string]map[string]bool), make(map[string]bool)
	for _, w := range workers {
		if !w.Reports || w.Isolated || w.Leaving {
			continue
		}

		judges[w.Node] = true
		for _, node := range w.Unreached {
			if reporters[node] == nil {
				reporters[node] = make(map[string]bool)
			}
			reporters[node][w.Node] = true
		}
	}

	unreachable := make(map[string]bool)
	for node, by := range reporters {
		others := len(judges)
		if judges[node] {
			others--
		}
		if 2*len(by) > others {
			unreachable[node] = true
		}
	}
	return unreachable
}
