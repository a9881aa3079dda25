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

func (g *LocalGroup) mark(offset int64) (remove func(), ok bool) {
	_, ok = g.lock(unix.F_OFD_SETLK, unix.F_RDLCK, offset)
	return func() { g.lock(unix.F_OFD_SETLK, unix.F_UNLCK, offset) }, ok
}

func (g *LocalGroup) othersMark(offset int64) bool {
	kind, ok := g.lock(unix.F_OFD_GETLK, unix.F_WRLCK, offset)
	return ok && kind != unix.F_UNLCK
}

// lock returns the type of lock that fcntl reports, and whether it has succeeded.
func (g *LocalGroup) lock(command int, kind int16, offset int64) (int16, bool) {
	lock := unix.Flock_t{Type: kind, Start: offset, Len: 1}
	ok := g.file != nil && unix.FcntlFlock(g.file.Fd(), command, &lock) == nil
	return lock.Type, ok
}
