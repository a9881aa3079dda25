package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// System is the operating system's file system.
type System struct{}

var _ FS = System{}

// MkdirAll implements [FS].
func (s System) MkdirAll(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return &os.PathError{Op: "mkdir", Path: dir, Err: errors.New("not a directory")}
	case !errors.Is(err, os.ErrNotExist):
		return err
	}
	parent := filepath.Dir(dir)
	if parent == dir {
		return err
	}
	if err := s.MkdirAll(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return s.SyncDir(parent)
}

// Create implements [FS].
func (System) Create(path string) (File, error) {
	return open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// Open implements [FS].
func (System) Open(path string) (File, error) { return open(path, os.O_RDWR) }

func open(path string, flags int) (File, error) {
	f, err := os.OpenFile(path, flags|nofollow, 0o600)
	if err != nil {
		return nil, err
	}
	return file{f}, nil
}

// Rename implements [FS].
func (System) Rename(from, to string) error {
	if filepath.Dir(from) != filepath.Dir(to) {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: ErrDirectories}
	}
	return Rename(from, to)
}

// ErrDirectories: Rename was asked to move a file to another directory.
var ErrDirectories = errors.New("the names are in different directories")

// Remove implements [FS].
func (System) Remove(path string) error { return os.Remove(path) }

// List implements [FS].
func (System) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

// SyncDir implements [FS].
func (s System) SyncDir(dir string) error {
	d, err := s.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// OpenDir implements [FS]. Windows cannot sync a directory so the sync is skipped there.
func (System) OpenDir(dir string) (Dir, error) {
	if runtime.GOOS == "windows" {
		_, err := os.Stat(dir)
		return noDir{}, err
	}
	return os.Open(dir)
}

type noDir struct{}

func (noDir) Sync() error  { return nil }
func (noDir) Close() error { return nil }

// Lock implements [FS]. The file contains the process ID of the holder, unless the disk is full.
func (System) Lock(path string) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|nofollow, 0o600)
	if err != nil {
		return nil, err
	}
	err = lock(f)
	if errors.Is(err, errLocked) {
		err = &LockedError{Path: path, PID: readPID(f)}
	} else if err != nil {
		err = fmt.Errorf("lock %s: %w", path, err)
	} else if err = writePID(f); IsTemporary(err) {
		err = f.Truncate(0) // remove the ID of the last holder
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return heldLock{f}, nil // the file is never removed: another process may have it open already
}

type heldLock struct{ file *os.File }

func (l heldLock) Close() error {
	unlock(l.file)
	return l.file.Close()
}

var errLocked = errors.New("locked")

// pidLength is the fixed length of a lock file, so that readers never see a part of an ID.
const pidLength = 20

func writePID(f *os.File) error {
	_, err := f.WriteAt(fmt.Appendf(nil, "%-*d\n", pidLength-1, os.Getpid()), 0)
	return err
}

// readPID returns 0 if the holder has not written its ID yet.
func readPID(f *os.File) int {
	b := make([]byte, pidLength)
	n, _ := f.ReadAt(b, 0)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(b[:n])))
	return pid
}

type file struct{ *os.File }

func (f file) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
