//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package disk

import (
	"errors"
	"os"
	"syscall"
)

// nofollow refuses symbolic links.
const nofollow = syscall.O_NOFOLLOW

func isTemporary(err error) bool {
	no, _ := errors.AsType[syscall.Errno](err)
	switch no {
	case syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM:
		return true
	}
	return false
}

// lock locks the file, or returns errLocked. The lock belongs to the open file, so it also works
// between two nodes of one process. A child process shares it only until it has loaded its program.
func lock(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Control(func(fd uintptr) {
		for {
			if failed = syscall.Flock(int(fd), syscall.LOCK_EX|syscall.LOCK_NB); failed != syscall.EINTR {
				return
			}
		}
	})
	switch {
	case err != nil:
		return err
	case failed == syscall.EWOULDBLOCK:
		return errLocked
	}
	return failed
}

// unlock releases the lock. Closing the file does not do that while a child process shares it.
func unlock(f *os.File) {
	if conn, err := f.SyscallConn(); err == nil {
		conn.Control(func(fd uintptr) { syscall.Flock(int(fd), syscall.LOCK_UN) }) // on failure, Close unlocks
	}
}
