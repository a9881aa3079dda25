// Package safefile checks whether another user of this machine can have written a file or
// placed a symbolic link on the way to it, and replaces files atomically.
//
// Files that decide who belongs to a cluster must belong to root or to the user that runs this
// process. Permissions are not checked: the owner may decide to let other users write a file.
package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/base/userns"
)

// ErrOtherUser is wrapped by errors about files, directories and symbolic links that belong to another user.
var ErrOtherUser = errors.New("it belongs to another user")

// maxLinks is how many symbolic links a path may go through, as on Linux.
const maxLinks = 40

// Check returns information about the file that path leads to. The file and every symbolic link on
// the way must belong to root or to the user that runs this process; otherwise the error wraps
// ErrOtherUser and names the remedy. Other errors come from package os.
func Check(path string) (fs.FileInfo, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && !info.IsDir() && isTrusted(path, info) {
		return info, nil // a pipe or a device: links in /proc lead to them, but name no file
	}
	target, info, err := resolve(path)
	if err == nil && !isTrusted(target, info) {
		return nil, otherUser(target, info)
	}
	return info, err
}

// CheckLinks checks the symbolic links on the way to path as [Check] does, but not the file, which need not exist.
func CheckLinks(path string) error {
	_, _, err := resolve(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// resolve follows all symbolic links in path. If the error is [fs.ErrNotExist], target is where the
// missing file would be.
func resolve(path string) (target string, info fs.FileInfo, err error) {
	target, err = filepath.Abs(path)
	if err != nil {
		return "", nil, err
	}
	for range maxLinks {
		link, info, err := firstLink(target)
		if err != nil || info.Mode()&fs.ModeSymlink == 0 {
			return target, info, err
		}
		if !isTrusted(link, info) {
			return "", nil, otherUser(link, info)
		}
		to, err := os.Readlink(link)
		if err != nil {
			return "", nil, err
		}
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(link), to)
		}
		target = filepath.Join(to, target[len(link):])
	}
	return "", nil, fmt.Errorf("%s goes through more than %d symbolic links", path, maxLinks)
}

// isTrusted reports whether a file belongs to root or to the user that runs this process, also in a
// user namespace that shows strangers with this user's ID.
func isTrusted(path string, info fs.FileInfo) bool {
	return trusted(info) && (!hasAmbiguousOwner(info) || isOwn(path, info))
}

func hasAmbiguousOwner(info fs.FileInfo) bool {
	uid, _ := Owner(info)
	return uid >= 0 && userns.IsAmbiguous(uint32(uid))
}

func otherUser(path string, info fs.FileInfo) error {
	if hasAmbiguousOwner(info) {
		return fmt.Errorf("%s: %w, or to root: the user namespace of this process does not map its owner, and so cannot tell them apart: "+
			"outside the namespace, give the file or a copy to the user that runs this process, or map root into the namespace", path, ErrOtherUser)
	}
	return fmt.Errorf("%s: %w (%s), who may have put it there: if a node of that user needs it, run this as that user; "+
		"otherwise give it to root or to the user that runs this process, with chown", path, ErrOtherUser, describeOwner(info))
}

// firstLink returns the first symbolic link in an absolute path, or the path itself.
func firstLink(path string) (string, fs.FileInfo, error) {
	end := len(filepath.VolumeName(path)) + 1
	for end < len(path) {
		next := strings.IndexByte(path[end:], filepath.Separator)
		if next < 0 {
			break
		}
		info, err := os.Lstat(path[:end+next])
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return path[:end+next], info, err
		}
		end += next + 1
	}
	info, err := os.Lstat(path)
	return path, info, err
}
