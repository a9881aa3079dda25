package apidir

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/raft/statedir"
)

// Running is a node that has its state directory open, with or without an API.
type Running struct {
	// Node is the owner of the directory.
	statedir.Node
	// Dir is the state directory, and Process the ID of the node's process.
	Dir     string
	Process int
}

// ScanRunning returns the nodes that run in the state directories that [Scan] searches. It finds
// none on systems without /proc.
func ScanRunning(parent string) (all []Running) {
	for _, dir := range dirsWith(parent, lockFile) {
		owner, err := statedir.Owner(disk.System{}, dir)
		if err != nil {
			continue
		}
		if process, ok := lockHolder(filepath.Join(dir, lockFile)); ok {
			all = append(all, Running{Node: owner, Dir: dir, Process: process})
		}
	}
	return all
}

// NodeDirs returns the state directories and run directories that [Scan] searches, whether or not their
// nodes run. It reads no file, so parent may be any user's.
func NodeDirs(parent string) []string {
	return slices.DeleteFunc(dirsWith(parent, lockFile), func(dir string) bool {
		return !exists(filepath.Join(dir, statedir.OwnerFile)) && !exists(filepath.Join(dir, entryFile))
	})
}

// LastStart returns when a node last started in one of the [NodeDirs] of parent, the zero time if none has.
func LastStart(parent string) (last time.Time) {
	for _, dir := range NodeDirs(parent) {
		if lock, err := os.Lstat(filepath.Join(dir, lockFile)); err == nil && lock.ModTime().After(last) {
			last = lock.ModTime()
		}
	}
	return last
}

// lockHolder returns the process that a lock file names, if that process has the file open. It does
// not try to take the lock, because a node that starts at that moment would then fail.
func lockHolder(path string) (process int, ok bool) {
	text, _ := os.ReadFile(path) // without it there is no number
	process, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, false
	}
	lock, err := os.Stat(path)
	if err != nil {
		return 0, false
	}

	open, _ := filepath.Glob(filepath.Join("/proc", strconv.Itoa(process), "fd", "*")) // the pattern is valid
	return process, slices.ContainsFunc(open, func(descriptor string) bool {
		info, err := os.Stat(descriptor)
		return err == nil && os.SameFile(info, lock)
	})
}
