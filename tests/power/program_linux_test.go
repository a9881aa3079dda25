package power

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/testutil/process"
)

// action is what becomes of an fsync or fdatasync.
type action int

const (
	perform action = iota
	pretend        // it succeeds, and does nothing
	hold           // it waits until the process is killed
)

// program is a process whose syncs the test controls; see seccomp_unotify(2).
type program struct {
	cmd    *exec.Cmd
	output process.Output
	ended  chan struct{}
	err    error // of cmd.Wait; set before ended is closed
}

// startProgram starts cmd, and calls decide with the path of each file that it is about to sync. The
// process is killed at the end of the test.
func startProgram(t *testing.T, cmd *exec.Cmd, decide func(path string) action) *program {
	p := &program{cmd: cmd, ended: make(chan struct{})}
	var pidfd int
	cmd.Stdout, cmd.Stderr = &p.output, &p.output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, PidFD: &pidfd}

	started := make(chan error)
	go func() {
		defer close(p.ended)
		runtime.LockOSThread() // for good, because the thread keeps the filter

		listener, err := filterSyncs()
		if err == nil {
			defer unix.Close(listener)
			err = cmd.Start()
		}
		if started <- err; err != nil {
			return
		}
		defer unix.Close(pidfd)

		if err := serveSyncs(listener, pidfd, decide); err != nil {
			t.Errorf("control the syncs of %s: %v", cmd, err)
			p.kill()
		}
		p.err = cmd.Wait()
	}()
	must(t, <-started)

	t.Cleanup(func() {
		p.kill()
		<-p.ended
		if t.Failed() {
			t.Logf("%s: %v\n%s", cmd, p.err, &p.output)
		}
	})
	return p
}

// kill does not wait for the end of the process.
func (p *program) kill() { p.cmd.Process.Kill() }

func (p *program) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// filterSyncs returns a descriptor that reports the syncs of this thread and its future children.
func filterSyncs() (listener int, err error) {
	code := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the call's number
	for _, number := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC} {
		code = append(code,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: number, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	code = append(code, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})

	// Without the second flag, the signals of Go's scheduler would restart a call that is held.
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(&unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]})))
	if errno != 0 {
		return 0, fmt.Errorf("install a seccomp filter, which needs Linux 5.19: %w", errno)
	}
	return int(fd), nil
}

// serveSyncs answers the listener until the process ends.
func serveSyncs(listener, pidfd int, decide func(string) action) error {
	for {
		events := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}, {Fd: int32(listener), Events: unix.POLLIN}}
		_, err := unix.Poll(events, -1)
		if events[0].Revents != 0 {
			return nil
		}
		if err == nil {
			err = answerSync(listener, decide)
		}

		// ENOENT and ESRCH mean that the caller was interrupted or killed.
		if err != nil && !errors.Is(err, unix.EINTR) && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
}

// syncCall is the kernel's struct seccomp_notif.
type syncCall struct {
	id     uint64
	thread uint32
	_      [20]byte
	args   [6]uint64
}

// syncAnswer is the kernel's struct seccomp_notif_resp.
type syncAnswer struct {
	id     uint64
	result int64
	errno  int32
	flags  uint32
}

func answerSync(listener int, decide func(string) action) error {
	var call syncCall
	if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, &call); err != nil {
		return err
	}
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", call.thread, call.args[0]))
	if err != nil {
		// A process that is being killed causes various errors. Then its call is invalid, too.
		return errors.Join(err, ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_ID_VALID, &call.id))
	}

	switch decide(path) {
	case perform:
		return ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, &syncAnswer{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE})
	case pretend:
		return ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, &syncAnswer{id: call.id, result: 0, errno: 0})
	}
	return nil
}

func ioctl[T any](fd int, request uintptr, arg *T) error {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(arg)))
		if errno == 0 {
			return nil
		} else if errno != unix.EINTR {
			return os.NewSyscallError("ioctl", errno)
		}
	}
}
