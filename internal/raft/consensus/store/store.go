// Package store keeps a member's log, hard state and snapshots.
//
// A change takes effect in memory at once, and joins the next [Batch] for the disk. The owner of
// the store takes that batch with [Store.Next], lets any goroutine call [Store.Write], and then
// calls [Store.Done]. One batch is written at a time, so all changes that arrive meanwhile share an
// fsync. After a crash, the disk holds some earlier state of the store.
//
// Methods neither block nor are safe for concurrent use, unless they say so.
package store

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/raft/wal"
)

// Config says where a store is, and which member it belongs to.
type Config struct {
	// Cluster is the initial state of the cluster, Self the member's Raft ID.
	Cluster *statepb.Cluster
	Self    uint64
	// FS and Dir contain the files. If Dir is empty, the store has no files and no batches.
	FS  disk.FS
	Dir string
	// SegmentBytes is the size of the log's files; 0 means 16 MiB.
	SegmentBytes int64

	Log      *slog.Logger
	Timeline *timeline.Log // may be nil
}

// Store is the open state of a member.
type Store struct {
	cfg   Config
	ctx   context.Context
	wal   *wal.Log        // nil in memory
	snaps *snapshot.Store // nil in memory

	memory *raft.MemoryStorage // the tail of the log
	hard   wal.State
	taken  wal.State // the hard state of the latest batch that Next has returned
	// current is being written, and next collects the changes since. Either can be nil.
	current, next *Batch

	// These belong to the goroutine that writes.
	opened, failed bool
	retries        int // since the shortage began

	syncedTerm atomic.Uint64
	shortage   Problem
	began      atomic.Pointer[time.Time] // of the write in progress
}

// InMemory reports whether the store has no files. It is safe for concurrent use.
func (s *Store) InMemory() bool { return s.wal == nil }

// Snapshots returns the snapshots on disk, nil in memory. It is safe for concurrent use.
func (s *Store) Snapshots() *snapshot.Store { return s.snaps }

// Stats describes the log on disk, which must exist. It is safe for concurrent use.
func (s *Store) Stats() wal.Stats { return s.wal.Stats() }

// Log returns the entries in memory, including those that wait for the disk. The result is safe for
// concurrent use. It has neither the hard state nor a configuration.
func (s *Store) Log() raft.Storage { return s.memory }

// Hard returns the latest hard state, which may not be on disk yet.
func (s *Store) Hard() wal.State { return s.hard }

// SyncedTerm returns the term that is on disk. It is safe for concurrent use.
func (s *Store) SyncedTerm() uint64 { return s.syncedTerm.Load() }

// FirstIndex returns the index of the first entry in memory.
func (s *Store) FirstIndex() uint64 {
	index, _ := s.memory.FirstIndex() // never fails
	return index
}

// LastIndex returns the index of the last entry.
func (s *Store) LastIndex() uint64 {
	index, _ := s.memory.LastIndex() // never fails
	return index
}

// Entries returns the entries after one index and up to another, or nil unless all are in memory.
// They are read-only.
func (s *Store) Entries(after, upTo uint64) []*pb.Entry {
	if after >= upTo || upTo > s.LastIndex() {
		return nil
	}
	entries, _ := s.memory.Entries(after+1, upTo+1, math.MaxUint64) // nil if they are discarded
	return entries
}

// Entry returns the entry at an index, nil if it is not in memory. It is read-only.
func (s *Store) Entry(index uint64) *pb.Entry {
	if entries := s.Entries(index-1, index); len(entries) > 0 {
		return entries[0]
	}
	return nil
}

// FirstConfChange returns the index of the first configuration change among Entries(after, upTo), 0
// if there is none.
func (s *Store) FirstConfChange(after, upTo uint64) uint64 {
	for _, e := range s.Entries(after, upTo) {
		if e.GetType() != pb.EntryNormal {
			return e.GetIndex()
		}
	}
	return 0
}

// Discard drops the entries up to an index from memory. The disk keeps them.
func (s *Store) Discard(upTo uint64) {
	_ = s.memory.Compact(upTo) // fails only if there is nothing to discard
}

// entryOverhead is about what an entry takes in memory besides its data.
const entryOverhead = 192

// Size returns the bytes of memory that entries take.
func Size(entries ...*pb.Entry) (bytes int64) {
	for _, e := range entries {
		bytes += int64(len(e.GetData()) + entryOverhead)
	}
	return bytes
}

// Close writes the remaining changes and closes the files. It blocks until the disk is done. Write
// must have returned for the last batch of Next.
func (s *Store) Close() error {
	if s.InMemory() {
		return nil
	}

	s.SaveCommit()
	s.current = nil
	if b := s.Next(); b != nil && !s.failed {
		_ = s.Write(b) // nothing in it was acknowledged, and the log reports a failed disk below
	}
	return s.wal.Close()
}
