//go:build (amd64 || arm64) && !go1.27

package disk

import (
	"cmp"
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/kith-go/kith/internal/wakeup"
)

// thread writes and syncs files, one request at a time. For Go's scheduler its whole life is one
// system call, so a request neither occupies a processor nor wakes the runtime's monitor. The caller
// waits in the network poller. Its methods are not safe for concurrent use.
type thread struct {
	shared *request
	ended  chan struct{}

	done     *os.File // readable when the thread has finished a request
	wait     syscall.RawConn
	take     func(done uintptr) bool // tryTake
	answered bool                    // the result of take
	lost     bool                    // no result arrived: the state of the thread is unknown
}

// request is what the thread and its caller share. The thread owns it from the moment it reads from
// ask until it writes to done, and the caller owns it otherwise. It contains no pointers, which the
// thread could not use safely.
type request struct {
	ask  uintptr // an eventfd
	done uintptr // a pipe, because reading from an eventfd makes it writable, which wakes pollers

	stop          bool
	fd, off, size uintptr

	err     syscall.Errno // 0 if the data is durable
	syncing bool          // err is that of fdatasync

	signal uint64 // what the thread reads from ask and writes to done
	data   [maxThreadWrite]byte
}

// startThread returns nil if a thread cannot be started.
func startThread() *thread {
	if wakeup.InVirtualTime() {
		return nil // time would stand still for as long as the thread is in its system call
	}

	ask, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return nil
	}
	var done [2]int
	if err := unix.Pipe2(done[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		unix.Close(ask)
		return nil
	}

	t := &thread{
		shared: &request{ask: uintptr(ask), done: uintptr(done[1])},
		ended:  make(chan struct{}),
		done:   os.NewFile(uintptr(done[0]), "pipe"),
	}
	t.take = t.tryTake
	go t.run()

	if t.wait, err = t.done.SyscallConn(); err == nil {
		err = t.done.SetReadDeadline(time.Time{}) // fails if the runtime cannot poll the pipe
	}
	if err != nil {
		t.close()
		return nil
	}
	return t
}

func (t *thread) run() {
	defer close(t.ended)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	if unix.Gettid() != unix.Getpid() { // the name of the main thread is that of the process
		var name [16]byte
		copy(name[:], "kith-disk")
		defer rename(rename(name))
	}

	q := t.shared
	q.serveAll(uintptr(unsafe.Pointer(&q.signal)), uintptr(unsafe.Pointer(&q.data)))
}

// rename sets the name that tools such as top show for the calling thread, and returns the former
// one. A failure does no harm.
func rename(name [16]byte) (former [16]byte) {
	syscall.RawSyscall(syscall.SYS_PRCTL, unix.PR_GET_NAME, uintptr(unsafe.Pointer(&former)), 0)
	syscall.RawSyscall(syscall.SYS_PRCTL, unix.PR_SET_NAME, uintptr(unsafe.Pointer(&name)), 0)
	return former
}

// serveAll serves requests until one says stop. signal and data are the addresses of those fields;
// q is on the heap, so they do not change.
//
// Between enterKernel and exitKernel the goroutine has no processor. Its stack must not grow, and
// it must not allocate, write a pointer, panic, or call anything that does.
//
//go:nosplit
//go:norace
//go:noinline
func (q *request) serveAll(signal, data uintptr) {
	enterKernel()
	for {
		if _, errno := kernelCall(syscall.SYS_READ, q.ask, signal, 8, 0); errno != 0 {
			continue // interrupted by a signal
		}
		if q.stop {
			break
		}

		q.serve(data)
		for {
			if _, errno := kernelCall(syscall.SYS_WRITE, q.done, signal, 1, 0); errno != syscall.EINTR {
				break
			}
		}
	}
	exitKernel()
}

// serve writes and syncs, with the restrictions of serveAll.
//
//go:nosplit
//go:norace
func (q *request) serve(data uintptr) {
	q.syncing = false
	for at := uintptr(0); at < q.size; {
		n, errno := kernelCall(syscall.SYS_PWRITE64, q.fd, data+at, q.size-at, q.off+at)
		switch {
		case errno == syscall.EINTR:
		case errno != 0:
			q.err = errno
			return
		case n == 0:
			q.err = syscall.EIO
			return
		default:
			at += n
		}
	}

	q.syncing = true
	for q.err = syscall.EINTR; q.err == syscall.EINTR; {
		_, q.err = kernelCall(syscall.SYS_FDATASYNC, q.fd, 0, 0, 0)
	}
}

// close stops the thread and waits for its end.
func (t *thread) close() {
	t.shared.stop = true
	if t.ask() == nil { // writing to an eventfd fails only if the program has closed it
		<-t.ended
		unix.Close(int(t.shared.ask))
		unix.Close(int(t.shared.done))
	}
	t.done.Close()
}

var errNoAnswer = errors.New("the disk thread did not answer")

// write has the thread call pwrite and fdatasync. Control keeps the descriptor open until they return,
// even if the file is closed concurrently.
func (t *thread) write(f *os.File, b []byte, off int64) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var unknown error
	err = conn.Control(func(fd uintptr) { unknown = t.serve(fd, b, off) })
	switch {
	case err != nil:
		return failed("write", f, os.ErrClosed) // Control has no other error
	case unknown != nil:
		return failed("write", f, unknown)
	case t.shared.err == 0:
		return nil
	case t.shared.syncing:
		return failed("fdatasync", f, t.shared.err)
	}
	return failed("write", f, t.shared.err)
}

// serve sends a request to the thread and waits for the result. It returns an error if the result is unknown.
func (t *thread) serve(fd uintptr, b []byte, off int64) error {
	if t.lost {
		return errNoAnswer
	}
	q := t.shared
	q.fd, q.off, q.size = fd, uintptr(off), uintptr(copy(q.data[:], b))
	if err := t.ask(); err != nil {
		return err
	}
	t.answered = false
	if err := t.wait.Read(t.take); !t.answered {
		t.lost = true
		return cmp.Or(err, errNoAnswer)
	}
	return nil
}

// ask and tryTake use raw system calls, which do not involve the scheduler: neither can block.
func (t *thread) ask() error {
	one := uint64(1)
	for {
		_, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, t.shared.ask, uintptr(unsafe.Pointer(&one)), 8)
		switch errno {
		case 0:
			return nil
		case syscall.EINTR:
		default:
			return errno
		}
	}
}

func (t *thread) tryTake(done uintptr) bool {
	var b [1]byte
	for {
		n, _, errno := syscall.RawSyscall(syscall.SYS_READ, done, uintptr(unsafe.Pointer(&b)), 1)
		switch errno {
		case syscall.EINTR:
		case syscall.EAGAIN:
			return false
		default:
			t.answered = errno == 0 && n == 1
			return true
		}
	}
}
