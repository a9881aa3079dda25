package secret

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/base/textfile"
)

// maxFileSize limits a key file.
const maxFileSize = 4 << 10

// ErrExposed marks a key file that others may read; see [Load].
var ErrExposed = errors.New("secret: key file is readable by others")

// Load reads a key file. It must belong to root or to this user, and other users must not be able to
// read it, with two exceptions for orchestrators that mount it: a group of this process may read it,
// and so may everyone if the file is read-only and root's, or on a read-only file system. Errors name
// the path, unless it may be a key itself, and match clusterkey.ErrMalformed, ErrExposed, safefile.ErrOtherUser or the file system's own error.
func Load(path string) (clusterkey.Key, error) {
	if err := CheckPath(path); err != nil {
		return clusterkey.Key{}, fmt.Errorf("secret: key file: %w", err)
	}
	if _, err := safefile.Check(path); err != nil {
		return clusterkey.Key{}, fmt.Errorf("secret: key file %w", err)
	}
	return parse(path, exposed)
}

// Examine reads a key file as [Load] would in a process of the file's own user and group. It is only
// for a diagnosis: another user may have put the file there.
func Examine(path string) (clusterkey.Key, error) {
	if err := cmp.Or(CheckPath(path), safefile.CheckLinks(path)); err != nil {
		return clusterkey.Key{}, fmt.Errorf("secret: key file: %w", err)
	}
	return parse(path, func(path string, info fs.FileInfo) bool { return !closedToOthers(info) && exposed(path, info) })
}

// closedToOthers reports whether only the owner can write a file, and only its group can also read it.
func closedToOthers(info fs.FileInfo) bool { return info.Mode().Perm()&0o037 == 0 }

func parse(path string, exposed func(string, fs.FileInfo) bool) (clusterkey.Key, error) {
	text, err := read(path, exposed)
	if err != nil {
		return clusterkey.Key{}, err
	}
	k, err := clusterkey.Parse(text)
	if err != nil {
		return clusterkey.Key{}, fmt.Errorf("%w (file %s)", err, path)
	}
	return k, nil
}

func read(path string, exposed func(string, fs.FileInfo) bool) (string, error) {
	f, err := textfile.Open(path)
	if err != nil {
		return "", fmt.Errorf("secret: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("secret: %w", err)
	}
	if info.IsDir() {
		return "", fmt.Errorf("secret: key file %s is a directory", path)
	}
	if exposed(path, info) {
		mode := "600"
		if closedToOthers(info) && safefile.OwnedByRoot(info) {
			mode = "440" // a service may read it through its group
		}
		return "", fmt.Errorf("%w: %s has mode %04o; fix it with: chmod %s %s", ErrExposed, path, info.Mode().Perm(), mode, phrase.Operands(path))
	}

	text, err := textfile.ReadRaw(f, maxFileSize)
	if errors.Is(err, textfile.ErrTooLarge) {
		return "", fmt.Errorf("%w: %w", clusterkey.ErrMalformed, textfile.WithPath(err, path))
	}
	if err != nil {
		return "", fmt.Errorf("secret: %w", err)
	}
	return string(text), nil
}

// IsExposed reports whether [Load] would refuse the file at path with [ErrExposed]. It is for files
// with other secrets.
func IsExposed(path string) bool {
	info, err := os.Stat(path)
	return err == nil && exposed(path, info)
}

// exposed reports whether a user can read or replace the key in a file, other than root, this user,
// and the users for whom an orchestrator has mounted the file.
func exposed(path string, info fs.FileInfo) bool {
	mode := info.Mode().Perm()
	switch {
	case runtime.GOOS == "windows", mode&0o077 == 0:
		return false
	case closedToOthers(info) && safefile.OwnedByGroup(info), mode&0o222 == 0 && safefile.OwnedByRoot(info):
		return false
	}
	return !safefile.ReadOnly(path)
}

// IsKeyFile reports whether there is a cluster key at path, whether or not Load accepts it. A file
// that cannot be read for lack of permission counts as a key file. A path in a directory that the
// process may not enter does not.
func IsKeyFile(path string) bool {
	text, err := read(path, func(string, fs.FileInfo) bool { return false })
	if err != nil {
		_, hidden := os.Lstat(path)
		return errors.Is(err, fs.ErrPermission) && hidden == nil
	}

	lines, _ := textfile.SecretLines([]byte(text))
	return slices.ContainsFunc(lines, func(l textfile.Line) bool { return strings.Contains(l.Text, "kith1-") })
}
