package consensus

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// The log on disk goes back to the newest snapshot, for the next start. Other nodes get entries
// only from memory, where a large state keeps just a tail of that log. So the newest snapshot can
// be too old for a member that needs a snapshot. The leader then sends its state from memory.

// raftStorage is the log as raft reads it.
type raftStorage struct {
	raft.Storage
	member *member
}

// InitialState implements [raft.Storage].
func (r raftStorage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hard := r.member.store.Hard()
	return &pb.HardState{Term: &hard.Term, Vote: &hard.Vote, Commit: &hard.Commit}, proto.CloneOf(r.member.conf), nil
}

// Snapshot implements [raft.Storage].
func (r raftStorage) Snapshot() (*pb.Snapshot, error) {
	m := r.member
	if m.canSendFile() {
		return newSnapshot(m.snapshots.index, m.snapshots.term, m.snapshots.conf), nil
	}
	return newSnapshot(m.machine.Index(), m.machine.Term(), m.conf), nil
}

// canSendFile reports whether the newest snapshot on disk is useful to other members, which
// requires that all later entries are in memory. It also returns false if the last attempt to write
// a snapshot failed, because the existing file may be damaged.
func (m *member) canSendFile() bool {
	return m.store.FirstIndex() <= m.snapshots.index+1 && m.snapshots.failures == 0
}

// maybeTrimLog discards applied entries from memory, except for the tail.
func (m *member) maybeTrimLog() {
	s, tail := &m.snapshots, m.cfg.TrailBytes
	if s.untrimmed < tail/4 || m.store.InMemory() {
		return
	}

	s.untrimmed = 0
	if m.machine.Memory() > tail { // for a smaller state, snapshots already keep the log short
		m.discard(m.sizes.indexBefore(m.applied, tail))
	}
}

// discard drops the entries up to an index from memory, except those that other nodes need.
func (m *member) discard(upTo uint64) {
	if m.leader != nil {
		upTo = m.leader.neededByOthers(upTo, m.oldestKeepable())
	}
	m.store.Discard(upTo)
	m.sizes.discard(upTo)
}

// compact discards the log before the newest snapshot. It keeps a tail, so that slow followers need
// no snapshot.
func (m *member) compact() {
	upTo, term := m.snapshots.index, m.snapshots.term
	m.discard(m.sizes.indexBefore(upTo, min(m.cfg.TrailBytes, m.snapshotThreshold()/4)))

	if discarded := m.store.FirstIndex() - 1; discarded < upTo {
		upTo = discarded
		term, _ = m.store.Log().Term(discarded) // the term of the last discarded entry is known
	}
	m.store.Compact(upTo, term)
}

// neededByOthers returns the highest index, at most upTo, up to which the leader can discard its
// log without forcing an active member or an observer to fetch another snapshot. A node that has
// fallen behind gets a snapshot, and then the entries that were committed meanwhile. The leader
// keeps those entries up to the size of the newest snapshot. So one snapshot is enough, as long as
// the node receives data faster than the cluster writes.
func (l *leader) neededByOthers(upTo, oldest uint64) uint64 {
	keep := func(has uint64) {
		if has >= oldest {
			upTo = min(upTo, has)
		}
	}

	for _, f := range l.feeds {
		keep(f.Has())
	}
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		switch other := l.follower(id); {
		case other == nil:
		case other.transfer != nil:
			keep(max(p.Match, other.snapshotIndex, other.transfer.index))
		case other.contact.Connected && l.links.Silence(other.link) < timeouts.Stale+late.RaftRound*l.hopWith(other.GetRaftId()): // it may wait for its disk
			keep(max(p.Match, other.snapshotIndex))
		}
	})
	return upTo
}

// oldestKeepable returns the lowest index after which the log is complete and small enough to be
// kept for others.
func (m *member) oldestKeepable() uint64 {
	room := m.cfg.SnapshotBytes
	if !m.store.InMemory() {
		if meta, any := m.store.Snapshots().Latest(); any {
			room = max(room, meta.Size)
		}
	}
	return m.sizes.indexBefore(m.applied, room)
}
