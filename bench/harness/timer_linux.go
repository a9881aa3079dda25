package harness

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// exactTimer sleeps with the precision of the kernel. In an idle process, Go's timers are up to a
// millisecond late. It is not safe for concurrent use.
type exactTimer struct {
	*os.File
	fd int
}

func newExactTimer() (exactTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return exactTimer{}, os.NewSyscallError("timerfd_create", err)
	}
	return exactTimer{os.NewFile(uintptr(fd), "timer"), fd}, nil
}

func (t exactTimer) sleepUntil(at time.Time) error {
	left := time.Until(at)
	if left <= 0 {
		return nil
	}

	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil); err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	_, err := t.Read(make([]byte, 8))
	return err
}
