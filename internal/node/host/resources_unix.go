//go:build darwin || freebsd || linux

package host

import (
	"math"
	"os"
	"syscall"
	"time"
)

// FreeSpace returns how many bytes this process can still write to the file system of a directory, and false if that is unknown.
func FreeSpace(dir string) (free int64, ok bool) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil {
		return 0, false
	}
	return int64(s.Bavail) * blockSize(&s), true
}

// Descriptors returns how many file descriptors this process uses, and how many it may use; 0 means unknown.
func Descriptors() (open, limit int) {
	var l syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l) == nil {
		limit = int(min(uint64(l.Cur), math.MaxInt32))
	}
	if entries, err := os.ReadDir("/dev/fd"); err == nil {
		open = len(entries) - 1 // minus the descriptor that reads the directory
	}
	return open, limit
}

// ProcessorTime returns the user and system time of this process; 0 means unknown.
func ProcessorTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
