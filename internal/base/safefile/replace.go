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
	// tempMaxAge is the age at which such a file was left behind by a process that was killed.
	tempMaxAge = time.Minute
)

// Replace makes the file at path hold data. Readers, and a machine that loses power, find the old content or the new
// one, never a part; if the disk is full the old one stays. A symbolic link stays, and the file that it names is
// replaced; one that another user has made is refused with ErrOtherUser, on Linux also if it appears while Replace runs.
//
// The new file gets the permissions perm. With 0 it keeps those of the old file, or gets 0644
// less the umask. It keeps its owner if the process may set that, its group, and on Linux its ACL
// and extended attributes; perm limits the ACL as chmod does. Replace fails, and the old file stays,
// if it cannot keep an attribute, or a group that decides who may read the file.
func Replace(path string, data []byte, perm fs.FileMode) error {
	return ReplaceWith(path, perm, func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// ReplaceWith is Replace with the content that write writes to the new file. If write fails, the old file stays.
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

// unpinned replaces the pinned path of a directory in the texts of errors by its name.
func unpinned(err error, pinned, dir string) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		e.Path = strings.Replace(e.Path, pinned, dir, 1)
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		e.Old, e.New = strings.Replace(e.Old, pinned, dir, 1), strings.Replace(e.New, pinned, dir, 1)
	}
	return err
}

// writeBeside writes durably to a new file in the directory of target and returns its
// name, also after an error if there is something to remove.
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

// keepAccess gives f the owner and the attributes of the old file at target, and the permissions perm.
// It runs before f has content, and no step admits a user that the result does not admit.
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

// RemoveLeftovers removes from dir what killed processes have left of their attempts to replace
// files whose names begin with prefix.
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
