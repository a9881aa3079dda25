//go:build linux && !race

package link

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// socket is a TCP connection that reads and writes with raw system calls. An ordinary system call
// wakes the Go runtime's monitor thread, which then polls every 20 µs; a raw call does not. Raw calls
// are safe here, because the descriptor is non-blocking. Measured gain: 12 to 15 % more writes per
// second, up to a quarter more lock operations, and up to a third more linearizable reads. The race
// detector does not understand raw system calls, so race builds use ordinary connections.
type socket struct {
	*net.TCPConn
	raw syscall.RawConn
}

// newSocket returns a TCP connection as a socket, and other connections unchanged.
func newSocket(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &socket{tcp, raw}
		}
	}
	return c
}

// transfer is one read or write.
type transfer struct {
	b           []byte
	n           int // bytes that were moved
	errno       syscall.Errno
	read, write func(fd uintptr) (done bool) // tryRead and tryWrite, allocated once
}

var transfers = sync.Pool{New: func() any {
	t := new(transfer)
	t.read, t.write = t.tryRead, t.tryWrite
	return t
}}

func (t *transfer) tryRead(fd uintptr) bool {
	return !t.try(syscall.SYS_READ, fd)
}

func (t *transfer) tryWrite(fd uintptr) bool {
	for t.n < len(t.b) && t.errno == 0 {
		before := t.n
		if t.try(syscall.SYS_WRITE, fd) {
			return false
		}
		if t.n == before {
			return true
		}
	}
	return true
}

// try transfers as much of the rest of b as possible, and reports whether the socket is not ready.
func (t *transfer) try(call, fd uintptr) (wait bool) {
	rest := t.b[t.n:]
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(rest))), uintptr(len(rest)))
		switch errno {
		case 0:
			t.n += int(n)
			return false
		case syscall.EINTR:
		case syscall.EAGAIN:
			return true
		default:
			t.errno = errno
			return false
		}
	}
}

// Read implements [net.Conn].
func (s *socket) Read(b []byte) (int, error) {
	n, err := s.transfer("read", s.raw.Read, b)
	if n == 0 && err == nil && len(b) > 0 {
		err = io.EOF
	}
	return n, err
}

// Write implements [net.Conn].
func (s *socket) Write(b []byte) (int, error) {
	n, err := s.transfer("write", s.raw.Write, b)
	if n < len(b) && err == nil {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// transfer performs a read or write through the function when, which is RawConn.Read or
// RawConn.Write. It blocks until the transfer is done, the deadline has passed, or the connection
// is closed.
func (s *socket) transfer(what string, when func(func(uintptr) bool) error, b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	t := transfers.Get().(*transfer)
	t.b, t.n, t.errno = b, 0, 0
	try := t.read
	if what == "write" {
		try = t.write
	}
	err := when(try)
	n, errno := t.n, t.errno
	t.b = nil
	transfers.Put(t)
	if err == nil && errno != 0 {
		err = &net.OpError{Op: what, Net: "tcp", Source: s.LocalAddr(), Addr: s.RemoteAddr(), Err: os.NewSyscallError(what, errno)}
	}
	return n, err
}
