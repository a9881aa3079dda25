package shard

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/rules"
)

// Workers check each other's message ports, so that an owner that cannot be called loses its shards.
// Each worker checks its neighbors in the order of node names. Once a worker reports a node, all
// workers check that node. A check sends nothing while there is a connection, which has heartbeats
// of its own.

const (
	probeInterval, probeTimeout = 2 * time.Second, 2 * time.Second

	// reportsSettle is how long the reports must agree before shards move. If two nodes lose their
	// connection, each reports the other. The reports arrive one after the other, and the first
	// report alone must not move shards.
	reportsSettle = probeInterval + probeTimeout

	maxWitnesses = 3
)

// prober is the state of a localMember that concerns the message ports of other workers.
type prober struct {
	rules.Probes

	probing *command        // the round of checks in progress, or nil
	results map[string]bool // the results of that round: whether each node was reached
	targets []string        // the targets of that round; any other node in results is a witness
	next    time.Time
}

// probe begins the next round of checks when it is due.
func (m *localMember) probe() (wake time.Time) {
	p := &m.prober
	if p.probing != nil {
		if !wakeup.IsClosed(p.probing.done) {
			return time.Time{}
		}
		p.Add(p.targets, p.results, m.view.Peers())
		p.probing = nil
	}

	targets := m.view.ProbeTargets()
	if targets == nil || m.isLeaving() {
		*p = prober{}
		return time.Time{}
	}
	if !passed(p.next) {
		return p.next
	}

	results := make(map[string]bool)
	p.targets, p.results, p.next = targets, results, time.Now().Add(probeInterval)
	p.probing = m.background(m.mailbox.signal, func() (*queue.Slot, error) {
		manager := m.set.manager
		if !manager.reach(m.ctx, targets, results) {
			manager.reach(m.ctx, manager.witnesses(targets), results)
		}
		return nil, nil
	})
	return time.Time{}
}

// settleReports acts on reports that have stayed the same for long enough.
func (m *localMember) settleReports() (wake time.Time) {
	since, ok := m.view.PendingReports()
	if !ok {
		return time.Time{}
	}
	if end, over := m.set.manager.extend(since.Add(reportsSettle), late.Handshake+late.Commit); !over {
		return end
	}

	m.setView(m.view.WithReports())
	return time.Time{}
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
			reached[i] = err == nil || errors.Is(err, outcome.ErrNoMessages) // a node without messages cannot check, so it reports no failure
		})
	}
	checks.Wait()

	for i, node := range nodes {
		results[node] = reached[i]
	}
	return slices.Contains(reached, true)
}

// witnesses returns a few members of the cluster other than this node and the targets. If no target
// answers, checking these members shows whether this node itself is cut off.
func (m *Manager) witnesses(targets []string) (nodes []string) {
	_ = m.replica.View(func(machine *state.Machine) { // a node without a state has no witnesses
		for _, other := range machine.Cluster().GetMembers() {
			if len(nodes) < maxWitnesses && other.Name != m.queues.Name() && !slices.Contains(targets, other.Name) {
				nodes = append(nodes, other.Name)
			}
		}
	})
	return nodes
}
