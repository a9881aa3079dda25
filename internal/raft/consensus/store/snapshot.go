package store

import (
	"bufio"
	"fmt"
	"io"

	"github.com/kith-go/kith/internal/raft/snapshot"
	"github.com/kith-go/kith/internal/raft/state"
)

// snapshotBuffer is the size of the writes of a snapshot.
const snapshotBuffer = 256 << 10

// WriteSnapshot stores a snapshot durably. It blocks, and is safe for concurrent use.
func (s *Store) WriteSnapshot(copied *state.Snapshot) error { return writeSnapshot(s.snaps, copied) }

func writeSnapshot(to *snapshot.Store, s *state.Snapshot) error {
	w, err := to.Create(s.Index(), s.Term())
	if err != nil {
		return err
	}
	defer w.Abort() // does nothing after Commit
	buffered := bufio.NewWriterSize(w, snapshotBuffer)
	if _, err := s.WriteTo(buffered); err != nil {
		return err
	}
	if err := buffered.Flush(); err != nil {
		return err
	}
	return w.Commit()
}

// ReadSnapshot reads the state from the content of a snapshot, and checks that it matches meta. The
// result shares unchanged keys with current. It blocks, and is safe for concurrent use.
func (s *Store) ReadSnapshot(content io.Reader, meta snapshot.Meta, current state.FrozenKeys) (*state.Machine, error) {
	m, err := state.RestoreSharing(content, current)
	if err != nil {
		return nil, fmt.Errorf("snapshot %d: %w", meta.Index, err)
	}
	if id := m.Cluster().GetId(); id != s.cfg.Cluster.GetId() || m.Index() != meta.Index || m.Term() != meta.Term {
		return nil, fmt.Errorf("snapshot %d contains the state of cluster %s at %d", meta.Index, id, m.Index())
	}
	return m, nil
}
