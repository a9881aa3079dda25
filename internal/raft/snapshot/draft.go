package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/kith-go/kith/internal/base/disk"
)

// syncEvery limits how much unsynced data accumulates: one large sync at the end would delay the
// log's syncs.
const syncEvery = 4 << 20

// draft is a snapshot that is not finished.
type draft struct {
	s      *Store
	m      Meta // Size is the number of bytes written so far
	f      disk.File
	synced int64
	err    error // the first one; os.ErrClosed after commit or abort
}

func (s *Store) draft(index, term uint64) (*draft, error) {
	d := &draft{s: s, m: Meta{Index: index, Term: term}}
	s.mu.Lock()
	s.drafts++
	n := s.drafts
	s.mu.Unlock()
	// Numbered, because a snapshot may be received while the same one is created here.
	path := filepath.Join(s.dir, fmt.Sprintf("%d-%s%s", n, d.m.name(), tempSuffix))
	var err error
	if d.f, err = s.fs.Create(path); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return d, nil
}

// write appends to the file. Once a write has failed, all later calls return the same error.
func (d *draft) write(p []byte) error {
	if d.err != nil {
		return d.err
	}
	_, err := d.f.WriteAt(p, d.m.Size)
	if err == nil {
		d.m.Size += int64(len(p))
	}
	if err == nil && d.m.Size-d.synced >= syncEvery {
		d.synced = d.m.Size
		err = d.f.Sync()
	}
	if err != nil {
		d.err = fmt.Errorf("snapshot: %w", err)
	}
	return d.err
}

// commit makes the file durable and gives it its name. It replaces a snapshot of the same entry, which
// may be damaged. After an error the draft is removed.
func (d *draft) commit() error {
	if d.err != nil {
		err := d.err
		d.abort()
		return err
	}
	if err := d.f.Sync(); err != nil {
		d.abort()
		return fmt.Errorf("snapshot: %w", err)
	}
	d.err = os.ErrClosed
	err := d.f.Close()
	if err == nil {
		err = d.s.fs.Rename(d.f.Name(), filepath.Join(d.s.dir, d.m.name()))
	}
	if err != nil {
		err = errors.Join(err, d.s.fs.Remove(d.f.Name()))
	} else {
		err = d.s.fs.SyncDir(d.s.dir)
	}
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	d.s.add(d.m)
	return nil
}

// abort removes the file, best effort: OpenStore removes it otherwise.
func (d *draft) abort() {
	if errors.Is(d.err, os.ErrClosed) {
		return
	}
	d.err = os.ErrClosed
	d.f.Close()
	d.s.fs.Remove(d.f.Name())
}
