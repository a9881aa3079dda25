package zmtp

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/transport/internal/peering"
)

const (
	// maxFrame is the maximum size of a frame, encrypted or not.
	maxFrame = peering.MaxFrame + messageOverhead
	// lingerTime limits how long a refused connection stays open, so that the other end can read the refusal.
	lingerTime = time.Second
)

var errEnded = errors.New("the other end closed the connection")

// conn is a TCP connection. The goroutine that calls Run reads from it, and a second goroutine
// writes to it.
type conn struct {
	engine *Engine
	tcp    net.Conn
	dialed bool

	session *peering.Session
	in      reader
	cipher  *cipher // nil without a cluster key
	out     writer

	wake   chan struct{} // has a value when there is something to write
	closed atomic.Bool
	done   chan struct{} // closed when closed is set
}

func (e *Engine) newConn(tcp net.Conn, dialed bool) *conn {
	c := &conn{engine: e, tcp: tcp, dialed: dialed, wake: make(chan struct{}, 1), done: make(chan struct{})}
	c.in = reader{src: c, limit: maxBuffer}
	if socket, ok := tcp.(syscall.Conn); ok {
		setAckTimeout(socket)
	}
	return c
}

// Read implements io.Reader for the frames that arrive.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.tcp.Read(p)
	c.session.Heard()
	return n, err
}

// Wake implements peering.Link.
func (c *conn) Wake() { wakeup.Signal(c.wake) }

// Close implements peering.Link.
func (c *conn) Close() {
	if !c.closed.Swap(true) {
		close(c.done)
	}
	c.tcp.SetDeadline(time.Unix(1, 0)) // ends reads and writes
	c.Wake()
}

// handshakeInTime is handshake with a time-out.
func (c *conn) handshakeInTime() error {
	stop := c.engine.late.AfterFunc(peering.GreetTimeout, late.Handshake, c.Close)
	err := c.handshake()
	if !stop() && err == nil {
		return os.ErrDeadlineExceeded
	}
	return err
}

// Run implements peering.Connection.
func (c *conn) Run(s *peering.Session) error {
	c.session = s
	defer c.tcp.Close()
	if err := c.handshakeInTime(); err != nil {
		if !c.dialed && !c.closed.Load() {
			c.engine.reportHandshake(c.tcp.RemoteAddr().String(), err)
		}
		return err
	}
	if c.closed.Load() {
		return s.Cause()
	}
	if s.IsNode() { // the peer's entry may have a host name, which this node resolves only to dial
		c.engine.limit.Reserve(connlimit.Host(c.tcp.RemoteAddr().String()))
	}

	if err := s.Established(); err != nil {
		return err
	}

	c.out = writer{tcp: c.tcp, session: s, cipher: c.cipher}
	if c.cipher != nil {
		c.in.limit = maxSealedBuffer
	}
	var writing sync.WaitGroup
	writing.Go(c.write)
	err := c.receive()
	if err == io.EOF {
		err = errEnded
	}
	s.End(err)
	writing.Wait()
	if refusal, ok := s.Refusal(err); ok && !c.dialed && c.out.err == nil {
		c.refuse(refusal)
	}
	return err
}

// write writes the session's messages, until the connection is closed.
func (c *conn) write() {
	for {
		if err := c.out.flush(); err != nil {
			c.session.End(fmt.Errorf("writing: %w", err))
			return
		}
		<-c.wake
		if c.closed.Load() {
			return
		}
		if c.session.ConcurrentSenders() {
			// Let other goroutines send first, so that one write carries all their messages.
			// Measured gain: 50 % more requests per second with 64 callers.
			c.engine.late.Yield()
		}
	}
}

// refuse sends a last message and waits until the other end has closed the connection: closing it first
// could discard the message.
func (c *conn) refuse(refusal peering.Message) {
	c.tcp.SetDeadline(time.Now().Add(lingerTime))
	if c.out.write([]peering.Message{refusal}) != nil {
		return
	}

	if half, ok := c.tcp.(interface{ CloseWrite() error }); ok && half.CloseWrite() != nil {
		return
	}
	io.Copy(io.Discard, c.tcp)
}

// receive passes messages to the session until the connection ends.
func (c *conn) receive() error {
	for frames := 0; ; { // counts the frames of the current message
		h, err := c.in.header()
		if err != nil {
			return err
		}
		if c.cipher != nil {
			h, err = c.receiveSealed(h, frames)
		} else {
			err = c.receivePlain(h, frames)
		}
		switch {
		case err != nil:
			return err
		case h.command, c.session.InMessage():
		case h.more:
			frames++
		default:
			frames = 0
		}

		if resume := c.session.TakePause(); resume != nil {
			select {
			case <-resume:
			case <-c.done:
				return c.session.Cause()
			}
		}
	}
}

func (c *conn) receivePlain(h header, frames int) error {
	switch {
	case h.command || frames == 0:
		frame, err := c.in.take(h.size)
		if err != nil {
			return err
		}
		return c.deliver(h, frame)
	case frames == 1:
		body, err := c.session.Room(h.size)
		if err == nil {
			err = c.in.read(body)
		}
		if err == nil {
			c.session.Second()
		}
		return err
	default: // more frames than a message has
		return c.in.skip(h.size)
	}
}

// receiveSealed returns the header that was encrypted.
func (c *conn) receiveSealed(outer header, frames int) (h header, err error) {
	sealed, err := c.in.take(outer.size)
	if err != nil {
		return h, err
	}
	h, frame, err := c.cipher.openFrame(sealed)
	if err != nil {
		return h, err
	}
	if h.command || frames == 0 {
		return h, c.deliver(h, frame)
	}
	if frames == 1 {
		body, err := c.session.Room(len(frame))
		if err != nil {
			return h, err
		}
		copy(body, frame)
		c.session.Second()
	}
	return h, nil
}

// deliver processes a command, a frame of a client, or the first frame of a peer's message.
func (c *conn) deliver(h header, frame []byte) error {
	if !h.command {
		return c.session.Frame(frame, h.more)
	}
	name, data, err := cutCommand(frame)
	switch {
	case err != nil:
		return err
	case name == "PING" && len(data) >= 2:
		c.session.SendCommand(append([]byte("\x04PONG"), data[2:min(len(data), 18)]...))
	case name == "SUBSCRIBE", name == "CANCEL":
		return c.session.Subscribe(data, name == "CANCEL")
	case name == "ERROR":
		return errorOf(data)
	}
	return nil
}
