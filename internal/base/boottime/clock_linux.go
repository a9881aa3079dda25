package boottime

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// Clock returns a monotonic clock that counts while the machine is suspended. It follows CLOCK_BOOTTIME, which all
// processes of the machine share. If a sandbox forbids that, the clock starts now and may stop during a suspend.
// In a bubble of testing/synctest it counts virtual time.
func Clock() func() time.Duration {
	var ts unix.Timespec
	if wakeup.InVirtualTime() || unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) != nil {
		return elapsed()
	}
	return newCachedClock(func() time.Duration {
		// This cannot fail, as it worked above. A raw system call does not wake the Go runtime's monitor thread.
		var ts unix.Timespec
		syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
		return time.Duration(ts.Nano())
	}).now
}
