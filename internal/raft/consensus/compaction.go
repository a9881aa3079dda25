package consensus

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// The log on disk goes back to the newest snapshot, for the next start. Other nodes get entries only
// from memory, where a large state keeps just a tail of that log. So the newest snapshot can be too
// old for a member that needs one. The leader then sends its state from memory.

// raftStorage is the log as raft reads it.
type raftStorage struct {
	*raft.MemoryStorage
	store *store
}

// Snapshot implements [raft.Storage].
func (r raftStorage) Snapshot() (*pb.Snapshot, error) {
	s := r.store
	if s.snaps == nil || s.canSendFile() {
		return r.MemoryStorage.Snapshot()
	}
	return newSnapshot(s.machine.Index(), s.machine.Term(), s.conf), nil
}

// canSendFile reports whether the newest snapshot on disk is of use to other members. One that could
// not be replaced may be damaged.
func (s *store) canSendFile() bool { return s.continuesSnapshot() && s.snapshots.failures == 0 }

// continuesSnapshot reports whether all entries after the newest snapshot are in memory.
func (s *store) continuesSnapshot() bool {
	return s.firstIndex() <= max(s.snapshots.index, initialIndex)+1
}

// maybeTrimLog discards applied entries from memory, except for the tail.
func (m *member) maybeTrimLog() {
	s, tail := &m.store.snapshots, m.cfg.TrailBytes
	if s.untrimmed < tail/4 || m.store.snaps == nil {
		return
	}

	s.untrimmed = 0
	if m.machine.Memory() > tail { // otherwise snapshots keep the log as short
		m.discard(m.store.sizes.indexBefore(m.applied, tail))
	}
}

// discard drops the entries up to an index from memory, except those that other nodes need.
func (m *member) discard(upTo uint64) {
	if m.leader != nil {
		upTo = m.leader.neededByOthers(upTo)
	}
	_ = m.store.storage.Compact(upTo) // fails only if there is nothing to discard
	m.store.sizes.discard(upTo)
}

// compact discards the log before the newest snapshot, which is of this term. It keeps a tail, so
// that slow followers need no snapshot.
func (m *member) compact(term uint64) error {
	s := m.store
	upTo := s.snapshots.index
	m.discard(s.sizes.indexBefore(upTo, min(s.cfg.TrailBytes, s.snapshotThreshold()/4)))

	if discarded := s.firstIndex() - 1; discarded < upTo {
		upTo = discarded
		term, _ = s.storage.Term(discarded) // that of the last discarded entry is known
	}
	return s.writeLog(func() error { return s.wal.Compact(upTo, term) })
}

// neededByOthers returns the index, at most upTo, up to which the leader can discard its log
// without another snapshot for an active member or an observer. One that has fallen behind gets a
// snapshot, and then the entries that were committed meanwhile. The leader keeps these up to the
// size of the newest snapshot: so one snapshot is enough as long as the other node receives faster
// than others write.
func (l *leader) neededByOthers(upTo uint64) uint64 {
	oldest := l.store.oldestKeepable()
	keep := func(has uint64) {
		if has >= oldest {
			upTo = min(upTo, has)
		}
	}

	for _, f := range l.feeds {
		keep(f.has.Load())
	}
	l.member.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		switch other := l.follower(id); {
		case other == nil:
		case other.transfer != nil:
			keep(max(p.Match, other.snapshotIndex, other.transfer.index))
		case other.contact.connected && l.links.silence(other.peer) < staleAfter: // it may wait for its disk
			keep(max(p.Match, other.snapshotIndex))
		}
	})
	return upTo
}

// oldestKeepable returns the lowest index after which the log is complete and small enough to be
// kept for others.
func (s *store) oldestKeepable() uint64 {
	room := s.cfg.SnapshotBytes
	if s.snaps != nil {
		if meta, any := s.snaps.Latest(); any {
			room = max(room, meta.Size)
		}
	}
	return s.sizes.indexBefore(s.applied, room)
}
