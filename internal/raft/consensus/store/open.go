package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/wal"
)

const (
	// A cluster begins with its initial state at this index and term, as if a snapshot had been
	// installed (S1).
	initialIndex = 1
	initialTerm  = 1
)

// Open returns a store, and the state in its newest snapshot, or the initial state if there is no
// snapshot. It blocks while it reads the files. The error for damaged or lost state is
// outcome.ErrStateLost. When ctx ends, Open and all later writes stop waiting for disk space.
func Open(ctx context.Context, cfg Config) (*Store, *state.Machine, error) {
	machine, err := state.Bootstrap(cfg.Cluster, initialIndex, initialTerm)
	if err != nil {
		return nil, nil, fmt.Errorf("consensus: %w", err)
	}

	s := &Store{cfg: cfg, ctx: ctx, memory: raft.NewMemoryStorage()}
	if cfg.Dir == "" {
		if len(cfg.Cluster.GetMembers()) != 1 {
			return nil, nil, errors.New("consensus: a member of a larger cluster needs a state directory")
		}
		return s, machine, s.load(initialIndex, initialTerm, nil, wal.State{Term: initialTerm, Commit: initialIndex})
	}

	if machine, err = s.openSnapshots(machine); err == nil {
		err = s.openLog(machine.Index(), machine.Term())
	}
	_, badLog := errors.AsType[*wal.DamageError](err)
	_, badSnapshot := errors.AsType[*snapshot.DamageError](err)
	_, badState := errors.AsType[*state.CorruptError](err)
	if badLog || badSnapshot || badState || errors.Is(err, wal.ErrFailed) {
		err = fmt.Errorf("%w: %w", outcome.ErrStateLost, err)
	}
	if err != nil {
		return nil, nil, err
	}
	return s, machine, nil
}

// load puts the log into memory: the entries after the one with the given index and term.
func (s *Store) load(index, term uint64, entries []wal.Entry, hard wal.State) error {
	s.hard, s.taken = hard, hard
	s.syncedTerm.Store(hard.Term)
	return errors.Join(s.memory.ApplySnapshot(emptySnapshot(index, term)), s.memory.Append(raftEntries(entries)))
}

func emptySnapshot(index, term uint64) *pb.Snapshot {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: &index, Term: &term}}
}

func raftEntries(found []wal.Entry) []*pb.Entry {
	entries := make([]*pb.Entry, len(found))
	for i, e := range found {
		entries[i] = &pb.Entry{Type: new(pb.EntryType(e.Type)), Term: new(e.Term), Index: new(e.Index), Data: e.Data}
	}
	return entries
}

// openSnapshots returns the state in the newest snapshot, or initial if there is none.
func (s *Store) openSnapshots(initial *state.Machine) (_ *state.Machine, err error) {
	if s.snaps, err = snapshot.OpenStore(s.cfg.FS, filepath.Join(s.cfg.Dir, snapshotDir)); err != nil {
		return nil, err
	}
	meta, any := s.snaps.Latest()
	if !any {
		return initial, nil
	}

	began := time.Now()
	file, err := s.snaps.Open(meta)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	machine, err := s.ReadSnapshot(file, meta, initial.Keys())
	if err != nil {
		return nil, err
	}
	s.cfg.Log.Info("restored a snapshot", "index", meta.Index, "keys", machine.Len(), "took", time.Since(began))
	return machine, nil
}

func (s *Store) openLog(base, baseTerm uint64) error {
	log, found, err := wal.Open(s.cfg.FS, filepath.Join(s.cfg.Dir, logDir), wal.Options{
		SegmentBytes: s.cfg.SegmentBytes, Log: s.cfg.Log, Wait: s.waitForDisk,
	})
	if err != nil {
		return s.markIfFailed(err)
	}
	s.wal = log
	if err := s.restoreLog(found, base, baseTerm); err != nil {
		return errors.Join(s.markIfFailed(err), log.Close())
	}
	s.endShortage()
	s.opened = true
	return nil
}

// restoreLog combines the log with the snapshot of this index and term.
func (s *Store) restoreLog(found *wal.Recovered, base, baseTerm uint64) error {
	hard, last := found.State, found.Index+uint64(len(found.Entries))
	hard.Term, hard.Commit = max(hard.Term, baseTerm), max(hard.Commit, base)
	member, err := readFile(s.cfg, memberFile)
	if err != nil {
		return err
	}

	if found.State == (wal.State{}) && last == 0 && (member != "" || base != initialIndex) {
		// This member may have voted and acknowledged (S3).
		return fmt.Errorf("%w: the log in %s is missing; restore it, or remove the whole state directory",
			outcome.ErrStateLost, filepath.Join(s.cfg.Dir, logDir))
	}

	if found.Index > base {
		return fmt.Errorf("%w: the log begins after %d, the newest snapshot is of %d",
			outcome.ErrStateLost, found.Index, base)
	}
	if last < base || found.TermAt(base) != baseTerm {
		// The log is new, or the node crashed while its newest snapshot was ahead of its log.
		if err := s.wal.Reset(base, baseTerm, hard); err != nil {
			return err
		}
		found, last = &wal.Recovered{Index: base, Term: baseTerm}, base
	}

	if hard.Commit > last {
		return fmt.Errorf("%w: the log ends at %d, entry %d was committed", outcome.ErrStateLost, last, hard.Commit)
	}
	if err := s.load(found.Index, found.Term, found.Entries, hard); err != nil {
		return err
	}

	if member != "" {
		return nil
	}
	return writeMember(s.cfg.FS, s.cfg.Dir, s.cfg.Cluster.GetId(), s.cfg.Self)
}
