package safefile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
)

const (
	// TempSuffix ends the names of files that are not complete yet. They begin with a dot.
	TempSuffix = ".kith-new"
	// tempMaxAge is the age at which such a file counts as left behind by a killed process.
	tempMaxAge = time.Minute
)

// Replace atomically replaces the content of the file at path with data. Readers find either the
// old or the new content, never a part, even after a power loss. If the disk is full, the old
// content stays. If path is a symbolic link, the link stays and its target is replaced. A link that
// another user has created is refused with ErrOtherUser. On Linux, that applies even if the link
// appears while Replace runs.
//
// The new file gets the permissions perm. If perm is 0, it keeps the old file's permissions, or
// gets 0644 less the umask. It also keeps the old file's group, its owner if the process may set
// that, and on Linux its ACL and extended attributes. perm limits the ACL as chmod does. Replace
// fails, and the old file stays, if it cannot keep an attribute, or cannot keep a group that
// decides who may read the file.
func Replace(path string, data []byte, perm fs.FileMode) error {
	return ReplaceWith(path, perm, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// ReplaceWith is like Replace, but calls write to produce the new file's content. If write fails,
// the old file stays.
func ReplaceWith(path string, perm fs.FileMode, write func(*os.File) error) error {
	target, old, err := resolve(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		old = nil
	case err != nil:
		return err
	case !old.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file (%v): it cannot be replaced", path, old.Mode().Type())
	}
	dir := filepath.Dir(target)
	pinned, release, err := pin(dir)
	if err != nil {
		return err
	}
	defer release()
	target = filepath.Join(pinned, filepath.Base(target))
	RemoveLeftovers(pinned, filepath.Base(target)+".")
	temp, err := writeBeside(target, write, perm, old)
	if err == nil {
		err = disk.Rename(temp, target)
	}
	if err != nil {
		if temp != "" {
			os.Remove(temp)
		}
		err = unpinned(err, pinned, dir)
		if errors.Is(err, syscall.EBUSY) {
			err = fmt.Errorf("%w (a file on which something is mounted cannot be replaced: mount its directory instead)", err)
		}
		return err
	}
	// Not every system and file system can sync a directory.
	if d, err := os.Open(pinned); err == nil {
		_ = d.Sync()
		d.Close()
	}
	return nil
}

// unpinned replaces the pinned path in an error's text with the directory's real path.
func unpinned(err error, pinned, dir string) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		e.Path = strings.Replace(e.Path, pinned, dir, 1)
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		e.Old, e.New = strings.Replace(e.Old, pinned, dir, 1), strings.Replace(e.New, pinned, dir, 1)
	}
	return err
}

// writeBeside writes durably to a new file in the directory of target and returns its name. After
// an error, it still returns the name if the caller has a file to remove.
func writeBeside(target string, write func(*os.File) error, perm fs.FileMode, old fs.FileInfo) (string, error) {
	initial := fs.FileMode(0o644)
	if perm != 0 || old != nil {
		initial = 0o600 // until it has its owner and ACL
	}

	dir, base := filepath.Split(target)
	name := fmt.Sprintf("%s.%s.%08x%s", dir, base, rand.Uint32(), TempSuffix)
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, initial)
	if err != nil {
		return "", err
	}

	if old != nil {
		err = keepAccess(f, target, old, cmp.Or(perm, old.Mode().Perm()))
	} else if perm != 0 {
		err = f.Chmod(perm)
	}
	if err == nil {
		err = write(f)
	}
	if err == nil {
		err = f.Sync()
	}
	return name, errors.Join(err, f.Close())
}

// keepAccess gives f the owner and the attributes of the old file at target, and the permissions
// perm. It runs before f has content, and no intermediate step gives access to a user that has no
// access in the end.
func keepAccess(f *os.File, target string, old fs.FileInfo, perm fs.FileMode) error {
	if err := keepOwner(f, old, perm); err != nil {
		return &fs.PathError{Op: "replace", Path: target, Err: err}
	}
	if err := keepAttributes(f, target, perm); err != nil {
		return &fs.PathError{Op: "replace", Path: target, Err: err}
	}

	// Setting an ACL has set the permissions too, and on NFS a chmod would rewrite the ACL.
	if info, err := f.Stat(); err == nil && info.Mode().Perm() == perm {
		return nil
	}
	return f.Chmod(perm)
}

// RemoveLeftovers removes the temporary files that killed processes have left in dir while
// replacing files whose names begin with prefix.
func RemoveLeftovers(dir, prefix string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "."+prefix) || !strings.HasSuffix(e.Name(), TempSuffix) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > tempMaxAge {
			os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}
