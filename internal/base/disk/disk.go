package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// FS is a file system. Paths are those of package path/filepath. Methods block on the disk and are
// safe for concurrent use. Errors match those of package os, such as os.ErrNotExist. [System] is
// the operating system's file system.
type FS interface {
	// MkdirAll creates a directory with mode 0700, and missing parents, durably. It leaves
	// existing directories unchanged.
	MkdirAll(dir string) error
	// Create creates a file with mode 0600 for reading and writing. It fails with os.ErrExist if the file exists.
	Create(path string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// Rename renames a file or a directory within its directory, and replaces an existing file. After
	// a crash exactly one of the two names exists.
	Rename(from, to string) error
	// Remove removes a file or an empty directory.
	Remove(path string) error
	// List returns the names in a directory, sorted.
	List(dir string) ([]string, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(dir string) error
	// OpenDir opens a directory, so that it can be synced when no file descriptors are left.
	OpenDir(dir string) (Dir, error)
	// Lock locks the file at path, and creates it if necessary. It does not wait: if another process holds the lock,
	// the error is a *LockedError. The lock ends with Close or with the process; the file stays.
	Lock(path string) (io.Closer, error)
}

// File is an open file. It is safe for concurrent use; Close ends all other calls with os.ErrClosed.
type File interface {
	io.ReaderAt
	io.WriterAt // beyond the end, the file grows; a gap reads as zeros
	// Size returns the file's length in bytes.
	Size() (int64, error)
	// Truncate shortens the file, or extends it with zeros.
	Truncate(size int64) error
	// Sync makes the content durable, with fdatasync if possible. After an error the file must
	// not be used; see the package's documentation.
	Sync() error
	io.Closer
	// Name returns the path that the file was opened with.
	Name() string
}

// Dir is an open directory.
type Dir interface {
	// Sync does what [FS].SyncDir does.
	Sync() error
	io.Closer
}

// LockedError reports that another process holds a lock.
type LockedError struct {
	Path string
	PID  int // the holder's process ID; 0 if it could not be read
}

// Error names the lock and its holder.
func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("%s is locked by another process", e.Path)
	}
	return fmt.Sprintf("%s is locked by process %d", e.Path, e.PID)
}

// IsTemporary reports whether disk space, a quota, file descriptors or memory have run out, so that a
// later attempt can succeed. After a failed [File.Sync] see the package's documentation.
func IsTemporary(err error) bool {
	return isTemporary(err)
}

// WriteFile replaces the content of the file at path atomically and durably: after an error or a
// crash it has either the old or the new content. It uses path+".tmp", so only one call may run for
// each path.
func WriteFile(fs FS, path string, data []byte) error {
	temp := path + ".tmp"
	if err := fs.Remove(temp); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err // left by a crash
	}
	f, err := fs.Create(temp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		fs.Remove(temp) // best effort: the next call removes it too
		return err
	}
	if err := fs.Rename(temp, path); err != nil {
		return err
	}
	return fs.SyncDir(filepath.Dir(path))
}

// RemoveAll removes a file, or a directory with everything in it.
func RemoveAll(fs FS, path string) error {
	names, err := fs.List(path)
	if err != nil { // a file
		return fs.Remove(path)
	}
	for _, name := range names {
		if err := RemoveAll(fs, filepath.Join(path, name)); err != nil {
			return err
		}
	}
	return fs.Remove(path)
}
