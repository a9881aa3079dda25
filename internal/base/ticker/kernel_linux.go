package ticker

import (
	"cmp"
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// kernelTimer is a timerfd in Go's network poller.
type kernelTimer struct {
	file *os.File
	stop func() bool
}

// newKernelTimer returns nil if the kernel refuses.
func newKernelTimer(ctx context.Context) *kernelTimer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	file := os.NewFile(uintptr(fd), "timer")
	return &kernelTimer{file, context.AfterFunc(ctx, func() { file.SetReadDeadline(time.Now()) })}
}

// sleepUntil blocks until the given time. It never reads the timerfd, because a read would wake the
// runtime's monitor. Setting the timer clears its previous expiry.
func (k *kernelTimer) sleepUntil(at time.Time) error {
	raw, err := k.file.SyscallConn()
	if err != nil {
		return err
	}

	interrupted := raw.Read(func(fd uintptr) (done bool) {
		left := time.Until(at)
		if left <= 0 {
			return true
		}
		err = unix.TimerfdSettime(int(fd), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil)
		return err != nil
	})
	return cmp.Or(interrupted, err)
}

func (k *kernelTimer) close() {
	k.stop()
	k.file.Close()
}
