package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/base/disk"
)

// Meta identifies a snapshot.
type Meta struct {
	Index, Term uint64 // of the last entry in it
	Size        int64  // of its file, in bytes
}

// Store is a directory of snapshots. It is safe for concurrent use. Its methods block on the disk,
// except for Latest and List.
type Store struct {
	fs  disk.FS
	dir string

	mu     sync.Mutex   // guards the fields below; not held while the disk is used
	have   []Meta       // newest first
	inUse  map[Meta]int // number of readers
	drafts int          // so far
}

const (
	fileSuffix = ".snap"
	tempSuffix = ".tmp"
)

func (m Meta) name() string { return fmt.Sprintf("%016x-%016x%s", m.Index, m.Term, fileSuffix) }

// parseName returns the index and the term in the name of a snapshot, and false for another file.
func parseName(name string) (m Meta, ok bool) {
	_, err := fmt.Sscanf(name, "%x-%x"+fileSuffix, &m.Index, &m.Term)
	return m, err == nil && m.name() == name
}

// OpenStore opens the snapshots in dir, which it creates if necessary, and removes unfinished
// snapshots. It does not read the files, so damage is detected later. The caller must lock dir.
func OpenStore(fs disk.FS, dir string) (*Store, error) {
	s := &Store{fs: fs, dir: dir, inUse: map[Meta]int{}}
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return s, nil
}

func (s *Store) load() error {
	if err := s.fs.MkdirAll(s.dir); err != nil {
		return err
	}
	names, err := s.fs.List(s.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(s.dir, name)
		if strings.HasSuffix(name, fileSuffix+tempSuffix) {
			if err := s.fs.Remove(path); err != nil {
				return err
			}
			continue
		}
		m, ok := parseName(name)
		if !ok {
			continue
		}
		if m.Size, err = s.measure(path); err != nil {
			return err
		}
		s.have = append(s.have, m)
	}
	slices.SortFunc(s.have, newestFirst)
	return s.fs.SyncDir(s.dir)
}

func (s *Store) measure(path string) (int64, error) {
	f, err := s.fs.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Size()
}

// same reports whether both are snapshots of the same state.
func (m Meta) same(o Meta) bool { return m.Index == o.Index && m.Term == o.Term }

func newestFirst(a, b Meta) int {
	return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Term, a.Term))
}

// Latest returns the newest snapshot; ok is false if there is none.
func (s *Store) Latest() (m Meta, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.have) == 0 {
		return Meta{}, false
	}
	return s.have[0], true
}

// List returns all snapshots, newest first.
func (s *Store) List() []Meta {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.have)
}

// Open opens the snapshot with m's index and term to read its content. The error matches
// os.ErrNotExist if there is none.
func (s *Store) Open(m Meta) (*Reader, error) {
	m, f, err := s.acquire(m)
	if err != nil {
		return nil, err
	}
	return &Reader{f: f, m: m, version: version, close: func() error { return s.release(m, f) }}, nil
}

// Raw opens the file of a snapshot to be sent to another node, which verifies it, and returns its
// length. The error matches os.ErrNotExist if there is none.
func (s *Store) Raw(m Meta) (io.ReadSeekCloser, int64, error) {
	m, f, err := s.acquire(m)
	if err != nil {
		return nil, 0, err
	}
	return &raw{io.NewSectionReader(f, 0, m.Size), func() error { return s.release(m, f) }}, m.Size, nil
}

type raw struct {
	*io.SectionReader
	close func() error
}

func (r *raw) Close() error { return r.close() }

// acquire opens the file of the snapshot with m's index and term. Prune does not remove it until release.
func (s *Store) acquire(m Meta) (Meta, disk.File, error) {
	s.mu.Lock()
	i := slices.IndexFunc(s.have, m.same)
	if i >= 0 {
		m = s.have[i]
		s.inUse[m]++
	}
	s.mu.Unlock()
	path := filepath.Join(s.dir, m.name())
	if i < 0 {
		return m, nil, fmt.Errorf("snapshot: %w", &os.PathError{Op: "open", Path: path, Err: os.ErrNotExist})
	}
	f, err := s.fs.Open(path)
	if err != nil {
		s.forget(m)
		return m, nil, fmt.Errorf("snapshot: %w", err)
	}
	return m, f, nil
}

func (s *Store) release(m Meta, f disk.File) error {
	err := f.Close()
	if errors.Is(err, os.ErrClosed) {
		return err // by a second Close
	}
	s.forget(m)
	return err
}

func (s *Store) forget(m Meta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inUse[m]--; s.inUse[m] == 0 {
		delete(s.inUse, m)
	}
}

// Prune keeps the given number of the newest snapshots, but at least one, and removes the rest. It
// also keeps snapshots that are open; a later Prune removes them.
func (s *Store) Prune(keep int) error {
	s.mu.Lock()
	var victims []Meta
	for _, m := range s.have[min(len(s.have), max(keep, 1)):] {
		if s.inUse[m] == 0 {
			victims = append(victims, m)
		}
	}
	s.have = slices.DeleteFunc(s.have, func(m Meta) bool { return slices.Contains(victims, m) })
	s.mu.Unlock()
	if len(victims) == 0 {
		return nil
	}
	var failed []error
	for _, m := range victims {
		if err := s.fs.Remove(filepath.Join(s.dir, m.name())); err != nil {
			failed = append(failed, err)
			s.add(m) // still there
		}
	}
	failed = append(failed, s.fs.SyncDir(s.dir))
	if err := errors.Join(failed...); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	return nil
}

func (s *Store) add(m Meta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.have = slices.DeleteFunc(s.have, m.same)
	s.have = append(s.have, m)
	slices.SortFunc(s.have, newestFirst)
}
