//go:build unix

package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// trusted reports whether a file belongs to root or to the user that runs this process.
func trusted(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return !ok || stat.Uid == 0 || int(stat.Uid) == os.Geteuid()
}

// Owner returns the IDs of the user and the group of a file, or -1 if the system has none.
func Owner(info fs.FileInfo) (uid, gid int) {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(stat.Uid), int(stat.Gid)
	}
	return -1, -1
}

// OwnedByRoot reports whether a file belongs to root.
func OwnedByRoot(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == 0
}

// OwnedByGroup reports whether a file belongs to a group of this process.
func OwnedByGroup(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	groups, _ := os.Getgroups() // on failure its own group remains
	return int(stat.Gid) == os.Getegid() || slices.Contains(groups, int(stat.Gid))
}

func describeOwner(info fs.FileInfo) string {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprintf("user ID %d", stat.Uid)
	}
	return "unknown"
}

// keepOwner gives f the owner and the group of old, as far as the process may. It fails if f ends
// up with a different group, and perm gives the group different read access than other users.
//
// A sandbox may kill the process for any chown. So keepOwner makes none that would change nothing,
// or that needs rights which the process lacks.
func keepOwner(f *os.File, old fs.FileInfo, perm fs.FileMode) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	uid, gid := Owner(old)
	nowUID, nowGID := Owner(info)
	root := os.Geteuid() == 0

	if root && uid != nowUID && f.Chown(uid, gid) == nil || gid == nowGID {
		return nil
	}

	err = syscall.EPERM
	if root || OwnedByGroup(old) {
		err = errors.Unwrap(f.Chown(-1, gid))
	}
	if groupReads, othersRead := perm&0o040 != 0, perm&0o004 != 0; err == nil || groupReads == othersRead {
		return nil
	}
	return fmt.Errorf("cannot keep its group (ID %d), which decides who may read it: %w; run as a member of that group", gid, err)
}
