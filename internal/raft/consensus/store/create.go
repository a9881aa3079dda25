package store

import (
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/wal"
)

// CreateState stores the state of a cluster with one member in an empty directory, from which that
// member can start.
func CreateState(fs disk.FS, dir string, m *state.Machine, log *slog.Logger) error {
	stored := Stored{Machine: m, State: wal.State{Term: m.Term(), Commit: m.Index()}}
	if err := stored.Write(fs, filepath.Join(dir, snapshotDir), filepath.Join(dir, logDir), log); err != nil {
		return err
	}
	return writeMember(fs, dir, m.Cluster().GetId(), m.Cluster().GetMembers()[0].GetRaftId())
}

// Stored is what a replica keeps on disk.
type Stored struct {
	Machine *state.Machine // the snapshot
	Entries []wal.Entry    // that follow it
	State   wal.State
}

// Write creates a directory of snapshots and one for the log, durably. Neither directory may exist
// yet.
func (s Stored) Write(fs disk.FS, snapshots, logPath string, log *slog.Logger) error {
	snaps, err := snapshot.OpenStore(fs, snapshots)
	if err != nil {
		return err
	}
	if err := writeSnapshot(snaps, s.Machine.Snapshot()); err != nil {
		return err
	}

	// The replica chooses the size of later segments.
	l, _, err := wal.Open(fs, logPath, wal.Options{SegmentBytes: 256 << 10, Foreground: true, Log: log})
	if err != nil {
		return err
	}

	err = l.Reset(s.Machine.Index(), s.Machine.Term(), s.State)
	for i := 0; err == nil && i < len(s.Entries); i++ {
		err = l.Append(nil, s.Entries[i:i+1], false)
	}
	return errors.Join(err, l.Close())
}
