package harness

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// DelaySyncs makes each fsync and fdatasync of the child begin later by d; 0 ends that. The kernel
// holds the calls, so this is the same for all systems, and no other call is affected. It needs Linux
// 5.7. The child's syncs stay some microseconds slower until it exits.
func (c *Child) DelaySyncs(d time.Duration) error {
	return c.Call(CallTimeout, methodDelaySyncs, d, nil)
}

// syncDelay is the delay in this process.
var syncDelay atomic.Int64

func delaySyncs(d time.Duration) error {
	syncDelay.Store(int64(d))
	return interceptSyncs()
}

// interceptSyncs has the kernel report the syncs of this process to it; see seccomp_unotify(2).
var interceptSyncs = sync.OnceValue(func() error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH

	runtime.LockOSThread() // both calls concern the calling thread
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return os.NewSyscallError("prctl", err)
	}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return os.NewSyscallError("seccomp", errno)
	}

	go releaseSyncs(listener) // a filter lasts as long as the process
	return nil
})

// heldCall is the kernel's struct seccomp_notif, and callVerdict its struct seccomp_notif_resp.
type (
	heldCall struct {
		id uint64
		_  [72]byte
	}
	callVerdict struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// releaseSyncs lets each reported call continue after the delay.
func releaseSyncs(listener uintptr) {
	for {
		var call heldCall
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call))); errno {
		case 0:
			time.AfterFunc(time.Duration(syncDelay.Load()), func() { release(listener, call.id) })
		case unix.EINTR, unix.ENOENT: // a signal has interrupted this call or the sync
		default:
			panic(fmt.Sprint("receiving a sync: ", errno))
		}
	}
}

// release continues a call. One that a signal has interrupted is gone, and is reported again.
func release(listener uintptr, id uint64) {
	verdict := callVerdict{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&verdict)))
	}
}
