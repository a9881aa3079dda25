package consensus

import (
	"fmt"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// minSnapshotBytes is the least growth of the log between two snapshots. Snapshots of a small
	// state are cheap, and keep the log short, both on disk and in memory.
	minSnapshotBytes = 8 << 20
	// memoryLogBytes is the same for nodes without a state directory, which only discard the log.
	memoryLogBytes = 1 << 20
)

// snapshots is the progress of taking and receiving snapshots. It belongs to the Raft loop.
type snapshots struct {
	// These describe the newest snapshot on disk. index is 0 if there is none.
	index, term uint64
	conf        *pb.ConfState

	logBytes  int64 // appended to the log since then
	writing   bool
	wanted    bool   // after an import, or because the newest is damaged
	failures  int    // since the last success
	notBefore uint64 // tick of the next attempt
	// untrimmed counts the bytes of log that were applied since the last trim.
	untrimmed int64
	// received is a state that was restored from the leader's snapshot, until raft has decided
	// about it.
	received *state.Machine
}

func (s *snapshots) setNewest(index, term uint64, conf *pb.ConfState) {
	s.index, s.term, s.conf = index, term, conf
}

// snapshotThreshold returns how much the log must grow before the next snapshot. That is the
// expected size of the snapshot, so that snapshots do not write more data than the log does.
func (m *member) snapshotThreshold() int64 {
	if m.store.InMemory() {
		return min(m.cfg.SnapshotBytes, memoryLogBytes)
	}
	return min(m.cfg.SnapshotBytes, max(minSnapshotBytes, m.machine.Memory()))
}

// maybeSnapshot writes a snapshot if the log has grown enough. Changes continue meanwhile: the
// state machine copies on write.
func (m *member) maybeSnapshot() {
	s := &m.snapshots
	if s.writing || s.logBytes < m.snapshotThreshold() && !s.wanted || m.tick < s.notBefore {
		return
	}
	if m.machine.Term() < m.term && !m.store.IsSynced() {
		return // the term that has committed these entries must reach the disk first
	}

	s.logBytes, s.wanted = 0, false
	if m.store.InMemory() {
		m.discard(m.applied)
		return
	}

	copied := m.copyState()
	s.writing = true
	m.wg.Go(func() {
		began := time.Now()
		err := m.store.WriteSnapshot(copied)
		m.inbox.do(func() { m.snapshotWritten(copied, err, time.Since(began)) })
	})
}

func (m *member) snapshotWritten(copied *state.Snapshot, err error, took time.Duration) {
	s, index := &m.snapshots, copied.Index()
	s.writing = false
	if err != nil {
		m.log.Error("cannot write a snapshot; the log keeps growing", "index", index, "error", err)
		m.recordDisk("it cannot write a snapshot, so its log keeps growing", err)
		m.snapshotProblem.Set("cannot write a snapshot, so the log keeps growing: %v", err)
		s.logBytes += m.snapshotThreshold()
		s.notBefore = m.tick + retryTicks<<min(s.failures, 6) // a second to a minute
		s.failures++
		return
	}

	s.failures = 0
	m.snapshotProblem.Clear()
	m.log.Info("snapshot", "index", index, "took", took)
	if index <= s.index { // a snapshot from the leader was installed first
		return
	}

	s.setNewest(index, copied.Term(), confState(copied.Cluster()))
	m.compact()
}

// installSnapshot replaces the log and the state by a snapshot that raft has accepted.
func (m *member) installSnapshot(accepted *pb.Snapshot) error {
	machine, index := m.snapshots.received, accepted.GetMetadata().GetIndex()
	m.snapshots.received = nil
	if machine == nil || machine.Index() != index {
		return fmt.Errorf("raft accepted snapshot %d, which was not received", index)
	}

	if err := m.store.Reset(index, machine.Term()); err != nil {
		return err
	}

	m.snapshots.setNewest(index, machine.Term(), confState(machine.Cluster()))
	m.snapshots.logBytes = 0
	m.sizes = newLogSizes(index)
	m.replaceState(machine)
	m.stateChanged(true)
	return nil
}
