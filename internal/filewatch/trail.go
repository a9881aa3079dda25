package filewatch

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxLinks is the number of symbolic links that a path may go through, as on Linux.
const maxLinks = 40

// trail resolves path as the system does, and returns the directory entries that decide the result:
// each symbolic link on the way, and last the file itself or the first entry that is missing. They
// are absolute, and their directories contain no links. whole is false if the last entry is not the
// file, but a step on the way to it.
func trail(path string) (entries []string, whole bool) {
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return nil, false
		}
		path = dir + string(filepath.Separator) + path // Join would resolve ".." before the links
	}

	at, rest := splitRoot(path)
	for len(rest) > 0 && len(entries) <= maxLinks {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]

		info, err := os.Lstat(next)
		if err != nil {
			return append(entries, next), len(rest) == 0
		}
		if info.Mode()&fs.ModeSymlink == 0 {
			if at = next; !info.IsDir() {
				break
			}
			continue
		}

		entries = append(entries, next)
		target, _ := os.Readlink(next) // if the link has just changed, a notification follows
		names := split(target)
		if filepath.IsAbs(target) {
			at, names = splitRoot(target)
		}
		rest = slices.Concat(names, rest)
	}
	return append(entries, at), len(rest) == 0
}

// splitRoot returns the root of an absolute path, and the names that follow it.
func splitRoot(path string) (root string, names []string) {
	volume := filepath.VolumeName(path)
	return volume + string(filepath.Separator), split(path[len(volume):])
}

func split(path string) []string {
	return strings.FieldsFunc(filepath.ToSlash(path), func(r rune) bool { return r == '/' })
}
