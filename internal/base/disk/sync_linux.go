package disk

import (
	"os"
	"syscall"
)

// Sync is fdatasync. If the length of the file has not changed, it writes the data and nothing else.
func (f file) Sync() error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var errno error
	err = conn.Control(func(fd uintptr) {
		for {
			if errno = syscall.Fdatasync(int(fd)); errno != syscall.EINTR {
				return
			}
		}
	})
	if err != nil { // the only possible reason
		errno = os.ErrClosed
	}
	if errno != nil {
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: errno}
	}
	return nil
}
