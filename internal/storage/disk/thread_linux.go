//go:build cgo

package disk

/*
#cgo LDFLAGS: -pthread
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <unistd.h>

// A kith_thread does one write at a time. The thread owns the request and the result from the
// moment it reads a value from ask until it writes one to done; Go owns them otherwise.
typedef struct {
	int ask;     // an eventfd
	int done[2]; // a pipe, because reading from an eventfd makes it writable, which wakes pollers
	pthread_t id;
	// The request.
	int stop, fd;
	int64_t off;
	size_t len;
	// The result: errno, 0 if the write succeeded, and whether fdatasync returned it.
	int err, syncing;
	char buffer[];
} kith_thread;

static void kith_serve(kith_thread *t) {
	t->err = t->syncing = 0;
	for (size_t at = 0; at < t->len;) {
		ssize_t n = pwrite(t->fd, t->buffer + at, t->len - at, t->off + at);
		if (n > 0) {
			at += n;
		} else if (n == 0 || errno != EINTR) {
			t->err = n == 0 ? EIO : errno;
			return;
		}
	}
	t->syncing = 1;
	while (fdatasync(t->fd) != 0)
		if (errno != EINTR) {
			t->err = errno;
			return;
		}
}

static void *kith_run(void *arg) {
	kith_thread *t = arg;
	prctl(PR_SET_NAME, "kith-disk");
	for (;;) {
		uint64_t n;
		if (read(t->ask, &n, sizeof n) != sizeof n)
			continue; // interrupted by a signal
		if (t->stop)
			return NULL;
		kith_serve(t);
		while (write(t->done[1], &n, 1) != 1)
			;
	}
}

static void kith_close(int fd) {
	if (fd >= 0)
		close(fd);
}

// kith_free releases everything except done[0], which Go closes.
static void kith_free(kith_thread *t) {
	kith_close(t->ask);
	kith_close(t->done[1]);
	free(t);
}

// kith_start returns NULL if a resource is exhausted. The thread blocks all signals: Go's threads handle them.
static kith_thread *kith_start(size_t size) {
	kith_thread *t = calloc(1, sizeof *t + size);
	if (t == NULL)
		return NULL;
	t->ask = eventfd(0, EFD_CLOEXEC);
	if (pipe2(t->done, O_CLOEXEC) != 0)
		t->done[0] = t->done[1] = -1;
	int ready = t->ask >= 0 && t->done[0] >= 0 && fcntl(t->done[0], F_SETFL, O_NONBLOCK) == 0;
	if (ready) {
		pthread_attr_t attr;
		sigset_t all, old;
		sigfillset(&all);
		pthread_attr_init(&attr);
		pthread_attr_setstacksize(&attr, 256 << 10);
		pthread_sigmask(SIG_SETMASK, &all, &old);
		ready = pthread_create(&t->id, &attr, kith_run, t) == 0;
		pthread_sigmask(SIG_SETMASK, &old, NULL);
		pthread_attr_destroy(&attr);
	}
	if (!ready) {
		kith_close(t->done[0]);
		kith_free(t);
		return NULL;
	}
	return t;
}

// kith_end stops the thread and waits for its end.
static void kith_end(kith_thread *t) {
	uint64_t n = 1;
	t->stop = 1;
	while (write(t->ask, &n, sizeof n) != sizeof n)
		;
	pthread_join(t->id, NULL);
	kith_free(t);
}

static char *kith_buffer(kith_thread *t) { return t->buffer; }
*/
import "C"

import (
	"cmp"
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"
)

// thread writes and syncs files outside of Go's scheduler. Its methods are not safe for concurrent use.
type thread struct {
	c        *C.kith_thread
	buffer   []byte   // in C's memory
	done     *os.File // readable when the thread has finished a request
	wait     syscall.RawConn
	take     func(done uintptr) bool // tryTake
	answered bool                    // the result of take
	lost     bool                    // no result arrived: the state of the thread is unknown
}

// startThread returns nil if a thread cannot be started.
func startThread() *thread {
	c := C.kith_start(maxThreadWrite)
	if c == nil {
		return nil
	}
	t := &thread{c: c, buffer: unsafe.Slice((*byte)(unsafe.Pointer(C.kith_buffer(c))), maxThreadWrite)}
	t.done = os.NewFile(uintptr(c.done[0]), "pipe")
	t.take = t.tryTake
	var err error
	if t.wait, err = t.done.SyscallConn(); err == nil {
		err = t.done.SetReadDeadline(time.Time{}) // fails if the runtime cannot poll the pipe
	}
	if err != nil {
		t.close()
		return nil
	}
	return t
}

func (t *thread) close() {
	C.kith_end(t.c)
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
	case t.c.err == 0:
		return nil
	case t.c.syncing != 0:
		return failed("fdatasync", f, syscall.Errno(t.c.err))
	}
	return failed("write", f, syscall.Errno(t.c.err))
}

// serve sends a request to the thread and waits for the result. It returns an error if the result is unknown.
func (t *thread) serve(fd uintptr, b []byte, off int64) error {
	if t.lost {
		return errNoAnswer
	}
	t.c.fd, t.c.off, t.c.len = C.int(fd), C.int64_t(off), C.size_t(copy(t.buffer, b))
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
		_, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, uintptr(t.c.ask), uintptr(unsafe.Pointer(&one)), 8)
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
