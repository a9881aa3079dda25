package disk

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/windows"
)

const nofollow = 0

// isTemporary also accepts the numbers that package syscall defines and tests use.
func isTemporary(err error) bool {
	for _, temporary := range []error{
		windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED,
		windows.ERROR_TOO_MANY_OPEN_FILES, windows.ERROR_NOT_ENOUGH_MEMORY, windows.ERROR_OUTOFMEMORY, windows.ERROR_NO_SYSTEM_RESOURCES,
		syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
	} {
		if errors.Is(err, temporary) {
			return true
		}
	}
	return false
}

// lock locks the file, or returns errLocked. It locks a byte far behind the holder's ID, because
// locked bytes cannot be read.
func lock(f *os.File) error {
	where := &windows.Overlapped{OffsetHigh: 1 << 30}
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, where)
	if err == windows.ERROR_LOCK_VIOLATION {
		return errLocked
	}
	return err
}

// unlock does nothing: closing the file releases the lock.
func unlock(*os.File) {}
