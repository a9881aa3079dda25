package consensus

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state"
)

// apply applies committed entries to the state machine and answers their callers.
func (m *member) apply(entries []*pb.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	if slices.ContainsFunc(entries, isConfChange) {
		if err := m.write(nil, true); err != nil { // the commit index must be on disk first (S4)
			return err
		}
	}

	before := m.machine.Cluster()
	out, err := m.applyEntries(entries)
	if err != nil {
		return err
	}

	m.stateChanged(m.machine.Cluster() != before)
	m.recordEvents(out.Events, before, m.endCause)

	m.sessions.end(out.Ended) // before callers here learn that locks are free
	m.answerCallers(out.Answers)
	m.notifySubscribers(out)

	if out.Imported {
		// Release 0.3.0 cannot apply an import, but can start from a snapshot.
		m.store.snapshots.wanted = true
	}
	if l := m.leader; l != nil {
		l.afterApply(entries[len(entries)-1], out)
	}
	return nil
}

// changeConf implements driver.
func (m *member) changeConf(change *pb.ConfChangeV2) *pb.ConfState {
	return m.node.ApplyConfChange(change)
}

// entryApplied implements driver.
func (m *member) entryApplied(e *pb.Entry, answers []state.Answer) {
	size := entrySize(e)
	m.store.snapshots.logBytes += size
	m.store.snapshots.untrimmed += size
	m.store.sizes.add(size)

	if l := m.leader; l != nil && !isConfChange(e) {
		l.entryApplied(e, answers)
	}
}

// stateChanged is called after each change of the state, by entries or by a snapshot.
func (m *member) stateChanged(clusterChanged bool) {
	if clusterChanged {
		m.updatePeers()
	}

	// A new member was admitted after everything that it has applied as a former one.
	if m.applied >= m.committedAtStart && m.id < m.machine.Cluster().GetNextMember() {
		m.showState()
	}

	// A leader must not fall behind by the time that its own entries take.
	if !m.isEstablishedLeader() {
		m.agreedTime.update(m.machine.Time(), m.clock())
	}
}

func (m *member) answerCallers(answers []state.Answer) {
	if len(answers) == 0 {
		return
	}
	for _, a := range answers {
		if a.Registration != nil {
			m.proposals.SetRegistration(a.Registration, a.Result)
			m.proposals.RetryRegistration()
			m.inbox.wake()
		}
	}
	if !m.proposals.Answer(answers) {
		m.log.Error("another process has registered as this node: its state directory may be a copy")
		m.proposals.Unregister()
		m.inbox.wake()
	}
	if m.leader == nil && m.proposals.Queued() > 0 { // the window has room again
		m.inbox.wake()
	}
}
