package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

// conn is one end of a stream. The network's mutex guards the second group of fields.
type conn struct {
	net           *Network
	host          *Host
	peer          *conn
	local, remote netip.AddrPort

	out           halfConn // what this end sends; it reads from peer.out
	reads, writes waiter
	writing       bool // a Write is in progress; others wait for it, so that their bytes do not mix
	established   bool
	shutDown      bool // CloseWrite has sent the fin
	eof           bool // the peer's fin arrived
	reset         bool // the peer's rst arrived
	queued        bool // it waits to be accepted
	killedIdle    bool // its program was killed and had read everything, so its rst stands for a fin
	proxied       bool // it was dialled through a proxy
	closed        bool // by the program, or never accepted
	gone          bool // the kernel does not know it any more
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.read(b)
	if err != nil && err != io.EOF {
		err = c.opError("read", err)
	}
	return n, err
}

func (c *conn) read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for woken := false; ; {
		switch in := &c.peer.out; {
		case c.closed:
			return 0, net.ErrClosed
		case c.reads.expired() && !woken:
			return 0, os.ErrDeadlineExceeded
		case len(b) == 0:
			return 0, nil
		case c.host.paused:
		case in.ready > 0:
			return in.read(b), nil
		case c.eof:
			return 0, io.EOF
		case c.reset && c.peer.killedIdle:
			return 0, killedError{os.NewSyscallError("read", syscall.ECONNRESET)}
		case c.reset:
			return 0, os.NewSyscallError("read", syscall.ECONNRESET)
		}
		c.reads.wait()
		woken = c.host.resumeLateLocked(&c.reads, !c.closed && (c.peer.out.ready > 0 || c.eof || c.reset))
	}
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := c.write(b)
	if err != nil {
		err = c.opError("write", err)
	}
	return n, err
}

func (c *conn) write(b []byte) (written int, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for c.writing {
		if err := c.writeError(false); err != nil {
			return 0, err
		}
		c.writes.wait()
	}
	c.writing = true
	defer func() {
		c.writing = false
		c.writes.cond.Broadcast()
	}()
	for woken := false; ; {
		if err := c.writeError(woken); err != nil {
			return written, err
		}
		if written += c.out.write(b[written:]); written == len(b) {
			return written, nil
		}
		c.writes.wait()
		woken = c.host.resumeLateLocked(&c.writes, !c.closed && (c.out.room() > 0 || c.reset))
	}
}

// writeError returns why a write fails. If the network has woken the write, its deadline is
// ignored.
func (c *conn) writeError(woken bool) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.writes.expired() && !woken:
		return os.ErrDeadlineExceeded
	case c.shutDown, c.reset && c.eof:
		return os.NewSyscallError("write", syscall.EPIPE)
	case c.reset:
		return os.NewSyscallError("write", syscall.ECONNRESET)
	}
	return nil
}

// Close closes the connection. It does not block. Data that was written is still sent, unless this
// end has unread bytes.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	unread := c.peer.out.ready > 0
	c.detach()
	switch {
	case c.reset:
	case unread:
		c.out.reset()
	case !c.out.dead && !c.shutDown:
		c.out.signal(fin)
	}
	return nil
}

// CloseWrite ends this direction of the stream, like [net.TCPConn.CloseWrite].
func (c *conn) CloseWrite() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}

	if !c.shutDown && !c.reset && !c.out.dead {
		c.out.signal(fin)
	}
	c.shutDown = true
	c.writes.cond.Broadcast()
	return nil
}

// detach takes the connection away from the program.
func (c *conn) detach() {
	c.closed = true
	c.peer.out.discard()
	c.reads.close()
	c.writes.close()
	c.net.conns = slices.DeleteFunc(c.net.conns, func(other *conn) bool { return other == c })
}

// killedError is the end of a connection that a kernel would close with a FIN; see [Host.Kill].
type killedError struct{ error }

func (e killedError) Unwrap() error      { return e.error }
func (killedError) Is(target error) bool { return target == io.EOF }

// kill closes the connection of a process that has died.
func (c *conn) kill() {
	c.killedIdle = c.established && !c.queued && !c.reset && !c.out.dead && c.peer.out.ready == 0
	c.abort()
}

// abort closes the connection with a reset.
func (c *conn) abort() {
	c.detach()
	c.gone = true
	switch {
	case !c.established && !c.peer.established:
		c.out.drop() // the other end does not know of it
	case !c.reset:
		c.out.reset()
	}
}

// vanish closes the connection as a power failure does: nothing is sent.
func (c *conn) vanish() {
	c.detach()
	c.gone = true
	c.out.dropUnsent()
}

func (c *conn) SetDeadline(t time.Time) error      { return c.setDeadline(t, &c.reads, &c.writes) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(t, &c.reads) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(t, &c.writes) }

func (c *conn) setDeadline(t time.Time, sides ...*waiter) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("set", net.ErrClosed)
	}
	for _, side := range sides {
		side.setDeadline(t)
	}
	return nil
}
