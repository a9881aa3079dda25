package migrate

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/kith-go/kith/internal/raft/consensus/store"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/wal"
)

const (
	// A cluster began as if it had a snapshot with this index and term.
	firstIndex = 1
	firstTerm  = 1

	// indexShift is added to each index.
	indexShift = 1
)

// readState reads the snapshot and the log of a member, and converts them.
func (d directory) readState(id *identity) (store.Stored, error) {
	m, err := d.readSnapshot(id.Record)
	if err != nil {
		return store.Stored{}, markDamage(err)
	}
	entries, hard, err := d.readLog(m)
	if err != nil {
		return store.Stored{}, markDamage(err)
	}

	stored, err := convertState(id.Record, m, entries, hard)
	if err != nil {
		return store.Stored{}, fmt.Errorf("%w: %s: %w", ErrDamaged, d.join(logDir), err)
	}
	return stored, nil
}

// markDamage returns an error that wraps ErrDamaged if err is about the content of a file.
func markDamage(err error) error {
	const format = "%w: %s at offset %d: %s"

	if e, ok := errors.AsType[*wal.DamageError](err); ok {
		return fmt.Errorf(format, ErrDamaged, e.File, e.Offset, e.What)
	}
	if e, ok := errors.AsType[*snapshot.DamageError](err); ok {
		return fmt.Errorf(format, ErrDamaged, e.File, e.Offset, e.What)
	}
	if errors.Is(err, wal.ErrVersion) || errors.Is(err, snapshot.ErrVersion) || errors.Is(err, errMalformed) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// readSnapshot returns the state in the newest snapshot or, if there is no snapshot, the initial
// state of the cluster.
func (d directory) readSnapshot(r *record) (*machine, error) {
	m := newMachine(r)
	file, meta, err := snapshot.OpenLatest(d.fs, d.join(snapshotDir), oldFormat)
	if errors.Is(err, os.ErrNotExist) {
		return m, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close() // only read

	if err := m.restore(file); err != nil {
		return nil, fmt.Errorf("snapshot %d: %w", meta.Index, err)
	}
	if m.clusterID != r.ClusterID || m.index != meta.Index || m.term != meta.Term {
		return nil, fmt.Errorf("%w: snapshot %d has the state of cluster %s at %d, and this node belongs to %s",
			ErrDamaged, meta.Index, m.clusterID, m.index, r.ClusterID)
	}
	return m, nil
}

// readLog returns the entries that follow the state m, and Raft's state.
func (d directory) readLog(m *machine) ([]wal.Entry, wal.State, error) {
	names, err := d.fs.List(d.path)
	if err != nil {
		return nil, wal.State{}, err
	}
	found := new(wal.Recovered)
	if slices.Contains(names, logDir) {
		if found, err = wal.Read(d.fs, d.join(logDir), oldFormat); err != nil {
			return nil, wal.State{}, err
		}
	}

	hard, last := found.State, found.Index+uint64(len(found.Entries))
	if hard == (wal.State{}) && last == 0 && (slices.Contains(names, memberFile) || m.index != firstIndex) {
		return nil, hard, fmt.Errorf("%w: the log in %s is missing", ErrDamaged, d.join(logDir))
	}
	if found.Index > m.index {
		return nil, hard, fmt.Errorf("%w: the log begins after entry %d, and %s has no snapshot of that",
			ErrDamaged, found.Index, d.join(snapshotDir))
	}

	// The log does not continue the snapshot if the node crashed just after it received the
	// snapshot.
	var entries []wal.Entry
	if last >= m.index && found.TermAt(m.index) == m.term {
		entries = found.Entries[m.index-found.Index:]
	}

	hard.Term, hard.Commit = max(hard.Term, m.term), max(hard.Commit, m.index)
	if last = m.index + uint64(len(entries)); hard.Commit > last {
		return nil, hard, fmt.Errorf("%w: the log in %s ends at %d, and entry %d was committed",
			ErrDamaged, d.join(logDir), last, hard.Commit)
	}
	return entries, hard, nil
}

// convertState applies the entries to m. It returns the state at the commit index, and the effects
// of the later entries.
func convertState(r *record, m *machine, entries []wal.Entry, hard wal.State) (stored store.Stored, err error) {
	committed := hard.Commit - m.index
	for _, e := range entries[:committed] {
		if err := m.apply(e); err != nil {
			return stored, err
		}
	}

	stored.State = wal.State{Term: hard.Term, Vote: hard.Vote, Commit: hard.Commit + indexShift}
	if stored.Machine, err = state.Bootstrap(r.cluster(firstIndex+indexShift), m.index+indexShift, m.term); err != nil {
		return stored, err
	}
	if err := stored.Machine.Import(m.wholeState()); err != nil {
		return stored, err
	}

	for _, e := range entries[committed:] {
		if err := m.apply(e); err != nil {
			return stored, err
		}
		data, err := m.lastEffect()
		if err != nil {
			return stored, err
		}
		stored.Entries = append(stored.Entries, wal.Entry{Index: e.Index + indexShift, Term: e.Term, Data: data})
	}
	return stored, nil
}
