package supervise

import (
	"os"

	"golang.org/x/sys/unix"
)

// A mark is a shared lock on one byte of the file that stands for the network namespace. All
// processes with the same addresses can open that file, whatever their user and their sandbox. A file
// in /tmp or /run would be private or read-only in a hardened unit.

func openMarks() *os.File {
	file, _ := os.Open("/proc/self/ns/net") // nil without /proc
	return file
}

func (g *LocalGroup) mark(offset int64) (remove func()) {
	g.lock(unix.F_OFD_SETLK, unix.F_RDLCK, offset)
	return func() { g.lock(unix.F_OFD_SETLK, unix.F_UNLCK, offset) }
}

func (g *LocalGroup) othersMark(offset int64) bool {
	return g.lock(unix.F_OFD_GETLK, unix.F_WRLCK, offset) != unix.F_UNLCK
}

// lock returns the type of lock that fcntl reports, F_UNLCK if it fails.
func (g *LocalGroup) lock(command int, kind int16, offset int64) int16 {
	lock := unix.Flock_t{Type: kind, Start: offset, Len: 1}
	if g.file == nil || unix.FcntlFlock(g.file.Fd(), command, &lock) != nil {
		return unix.F_UNLCK
	}
	return lock.Type
}
