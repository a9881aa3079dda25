package consensus

import (
	"bufio"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/storage/snapshot"
	"github.com/kith-go/kith/internal/storage/wal"
)

const (
	// minSnapshotBytes is the least growth of the log between two snapshots. Those of a small state
	// are cheap, and keep its log short, also in memory.
	minSnapshotBytes = 8 << 20
	// memoryLogBytes is the same for nodes without a state directory, which only discard the log.
	memoryLogBytes = 1 << 20
	// keptSnapshots stay on disk: the newest, and the one before it for investigations.
	keptSnapshots = 2
	// entryOverhead is about what an entry takes in memory besides its data.
	entryOverhead = 192
)

// entrySize returns the memory that an entry takes.
func entrySize(e *pb.Entry) int64 { return int64(len(e.GetData()) + entryOverhead) }

// snapshots is the progress of taking and receiving snapshots. It belongs to the Raft loop.
type snapshots struct {
	index     uint64 // of the newest one on disk, 0 if there is none
	logBytes  int64  // appended to the log since then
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

// snapshotThreshold returns how much the log grows before the next snapshot: by as much as that
// will have, so that snapshots do not write more than the log.
func (s *store) snapshotThreshold() int64 {
	if s.snaps == nil {
		return min(s.cfg.SnapshotBytes, memoryLogBytes)
	}
	return min(s.cfg.SnapshotBytes, max(minSnapshotBytes, s.machine.Memory()))
}

// maybeSnapshot writes a snapshot if the log has grown enough. Changes continue meanwhile: the
// state machine copies on write.
func (m *member) maybeSnapshot() {
	s := &m.store.snapshots
	if s.writing || s.logBytes < m.store.snapshotThreshold() && !s.wanted || m.tick < s.notBefore {
		return
	}

	s.logBytes, s.wanted = 0, false
	if m.store.snaps == nil {
		m.discard(m.applied)
		return
	}

	copied := m.copyState()
	s.writing = true
	m.wg.Go(func() {
		began := time.Now()
		err := writeSnapshot(m.store.snaps, copied)
		m.inbox.do(func() { m.snapshotWritten(copied, err, time.Since(began)) })
	})
}

func writeSnapshot(to *snapshot.Store, s *state.Snapshot) error {
	w, err := to.Create(s.Index(), s.Term())
	if err != nil {
		return err
	}
	defer w.Abort() // does nothing after Commit
	buffered := bufio.NewWriterSize(w, chunkBytes)
	if _, err := s.WriteTo(buffered); err != nil {
		return err
	}
	if err := buffered.Flush(); err != nil {
		return err
	}
	return w.Commit()
}

func (m *member) snapshotWritten(copied *state.Snapshot, err error, took time.Duration) {
	s, index := &m.store.snapshots, copied.Index()
	s.writing = false
	if err != nil {
		m.log.Error("cannot write a snapshot; the log keeps growing", "index", index, "error", err)
		m.recordDisk("it cannot write a snapshot, so its log keeps growing", err)
		m.store.snapshotProblem.set("cannot write a snapshot, so the log keeps growing: %v", err)
		s.logBytes += m.store.snapshotThreshold()
		s.notBefore = m.tick + retryTicks<<min(s.failures, 6) // a second to a minute
		s.failures++
		return
	}

	s.failures = 0
	m.store.snapshotProblem.clear()
	m.log.Info("snapshot", "index", index, "took", took)
	if index <= s.index { // one from the leader was faster
		return
	}

	s.index = index
	if m.store.continuesSnapshot() {
		if _, err := m.store.storage.CreateSnapshot(index, confState(copied.Cluster()), nil); err != nil {
			m.log.Warn("raft refused a snapshot", "index", index, "error", err)
		}
	}
	m.store.removeOldSnapshots()
	if err := m.compact(copied.Term()); err != nil {
		m.fail(err)
	}
}

func (s *store) removeOldSnapshots() {
	if err := s.snaps.Prune(keptSnapshots); err != nil {
		s.log.Warn("cannot remove old snapshots", "error", err)
	}
}

// restore reads the state from a snapshot on disk.
func (s *store) restore(meta snapshot.Meta) (*state.Machine, error) {
	file, err := s.snaps.Open(meta)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return s.read(file, meta)
}

// read reads the state from the content of a snapshot, and checks that it is the expected one.
func (s *store) read(content io.Reader, meta snapshot.Meta) (*state.Machine, error) {
	m, err := s.restoreState(content)
	if err != nil {
		return nil, fmt.Errorf("snapshot %d: %w", meta.Index, err)
	}
	if id := m.Cluster().GetId(); id != s.cfg.Cluster.GetId() || m.Index() != meta.Index || m.Term() != meta.Term {
		return nil, fmt.Errorf("snapshot %d contains the state of cluster %s at %d", meta.Index, id, m.Index())
	}
	return m, nil
}

// installSnapshot replaces the log and the state by a snapshot that raft has accepted.
func (m *member) installSnapshot(rd raft.Ready) error {
	machine, index := m.store.snapshots.received, rd.Snapshot.GetMetadata().GetIndex()
	m.store.snapshots.received = nil
	if machine == nil || machine.Index() != index {
		return fmt.Errorf("raft accepted snapshot %d, which was not received", index)
	}

	hard := m.store.hard
	if rd.HardState != nil {
		hard = rd.HardState
	}
	saved := wal.State{Term: hard.GetTerm(), Vote: hard.GetVote(), Commit: max(hard.GetCommit(), index)}
	if err := m.store.writeLog(func() error { return m.store.wal.Reset(index, machine.Term(), saved) }); err != nil {
		return err
	}
	if err := m.store.storage.ApplySnapshot(rd.Snapshot); err != nil {
		return err
	}

	m.store.snapshots.index, m.store.snapshots.logBytes = index, 0
	m.store.sizes = newLogSizes(index)
	m.replaceState(machine)
	m.stateChanged(true)
	m.store.removeOldSnapshots()
	return nil
}
