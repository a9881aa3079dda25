package store

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/wal"
)

// maxWaitingBytes is the size of the next batch at which a store counts as full.
const maxWaitingBytes = 16 << 20

// Batch is the changes that go to the disk together.
type Batch struct {
	// Messages are the messages that wait for this batch; see [Store.Hold].
	Messages []*pb.Message
	// Bytes is the [Size] of the entries.
	Bytes int64
	// SyncTime is how long Write took to append and fsync. It is 0 without an fsync, and after a
	// shortage of disk space or another resource, which says nothing about the speed of the disk.
	SyncTime time.Duration

	// These are written in this order.
	reset   *reset
	entries []wal.Entry
	hard    *wal.State // nil if it is unchanged
	compact *position

	sync       bool
	confChange uint64 // the first configuration change that hard commits, or 0
}

type position struct{ index, term uint64 }

// reset replaces the log by a snapshot.
type reset struct {
	position
	hard wal.State
}

// pending returns the batch that collects new changes.
func (s *Store) pending() *Batch {
	if s.next == nil {
		s.next = new(Batch)
	}
	return s.next
}

// Append adds entries, which replace all existing entries from the first new index on. If hard is
// not nil, it becomes the hard state. Append retains the entries.
//
// A new commit index alone does not begin a batch, because the node can learn it again after a
// crash. The exception is the commit of a configuration change, which is fsynced (S5).
func (s *Store) Append(hard *pb.HardState, entries []*pb.Entry) {
	_ = s.memory.Append(entries) // never fails
	before := s.hard
	if hard != nil {
		s.hard = wal.State{Term: hard.GetTerm(), Vote: hard.GetVote(), Commit: hard.GetCommit()}
	}
	if s.InMemory() {
		return
	}

	confChange := s.FirstConfChange(before.Commit, s.hard.Commit)
	if len(entries) > 0 || confChange != 0 || s.hard.Term != before.Term || s.hard.Vote != before.Vote {
		b := s.pending()
		b.sync, b.confChange = true, cmp.Or(b.confChange, confChange)
		b.add(entries)
	}
}

func (b *Batch) add(entries []*pb.Entry) {
	for _, e := range entries {
		for len(b.entries) > 0 && b.entries[len(b.entries)-1].Index >= e.GetIndex() {
			b.entries = b.entries[:len(b.entries)-1]
		}
		b.entries = append(b.entries, wal.Entry{
			Index: e.GetIndex(),
			Term:  e.GetTerm(),
			Type:  uint8(e.GetType()),
			Data:  e.GetData(),
		})
	}
	b.Bytes += Size(entries...)
}

// SaveCommit begins a batch if no batch contains the current commit index yet (S4).
func (s *Store) SaveCommit() {
	if !s.InMemory() && s.hard != s.taken {
		s.pending()
	}
}

// Reset replaces the whole log by a snapshot, which must be on disk.
func (s *Store) Reset(index, term uint64) error {
	if err := s.memory.ApplySnapshot(emptySnapshot(index, term)); err != nil {
		return err
	}
	if term > s.hard.Term {
		s.hard.Term, s.hard.Vote = term, raft.None
	}
	s.hard.Commit = index

	b := s.pending()
	*b = Batch{Messages: b.Messages, reset: &reset{position{index, term}, s.hard}, sync: true}
	return nil
}

// Compact drops the entries up to an index from the disk. A snapshot on disk must cover them.
func (s *Store) Compact(index, term uint64) { s.pending().compact = &position{index, term} }

// Hold makes a message wait for the batch that puts all current entries, the term and the vote on
// disk. If these are already on disk, it does nothing and returns false.
func (s *Store) Hold(msg *pb.Message) bool {
	b := s.lastToSync()
	if b != nil {
		b.Messages = append(b.Messages, msg)
	}
	return b != nil
}

// IsSynced reports whether no change waits for an fsync.
func (s *Store) IsSynced() bool { return s.lastToSync() == nil }

func (s *Store) lastToSync() *Batch {
	for _, b := range [...]*Batch{s.next, s.current} {
		if b != nil && b.sync {
			return b
		}
	}
	return nil
}

// IsDurable reports whether no entry up to an index waits for the disk.
func (s *Store) IsDurable(index uint64) bool {
	waits := func(b *Batch) bool { return b != nil && len(b.entries) > 0 && b.entries[0].Index <= index }
	return !waits(s.current) && !waits(s.next)
}

// UsableCommit returns the index up to which the member may apply the log, and tell others that it
// is committed. The result stays below a configuration change until the commit of that change is on
// disk (S5).
func (s *Store) UsableCommit() uint64 {
	for _, b := range [...]*Batch{s.current, s.next} {
		if b != nil && b.confChange != 0 && !mutation.Bug(mutation.ChangeBeforeSync) {
			return b.confChange - 1
		}
	}
	return s.hard.Commit
}

// IsFull reports whether so many bytes wait for the disk that a leader must add no more.
func (s *Store) IsFull() bool { return s.next != nil && s.next.Bytes >= maxWaitingBytes }

// Next returns the next batch to write. It returns nil if there is none, or if Done has not been
// called for the previous batch.
func (s *Store) Next() *Batch {
	if s.current != nil || s.next == nil {
		return nil
	}

	s.current, s.next = s.next, nil
	if s.hard != s.taken {
		s.current.hard, s.taken = new(s.hard), s.hard
		if mutation.Bug(mutation.ForgetVote) {
			s.current.hard.Vote = raft.None
		}
	}
	return s.current
}

// Done records that Write has succeeded for the batch of Next. Its Messages are then complete.
func (s *Store) Done() { s.current = nil }
