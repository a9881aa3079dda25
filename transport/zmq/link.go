//go:build cgo

package zmq

import (
	"encoding/hex"
	"fmt"
	"syscall"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/internal/peering"
)

// link moves the messages of one session. The loop's goroutine owns it.
type link struct {
	engine  *Engine
	socket  *libzmq.Socket
	session *peering.Session
	id      []byte            // the routing ID of an accepted connection
	batch   []peering.Message // the messages that are being sent
	sent    int               // how many messages of batch have been sent
	closed  bool
}

// Wake implements peering.Link.
func (l *link) Wake() { l.engine.loop.post(l.flush) }

// flush sends the session's waiting messages.
func (l *link) flush() {
	for !l.closed {
		if l.sent == len(l.batch) {
			l.session.Done(l.batch)
			if l.batch, l.sent = l.session.Next(), 0; len(l.batch) == 0 {
				return
			}
		}
		switch err := l.send(l.batch[l.sent]); {
		case err == nil:
			l.sent++
		case err == libzmq.Errno(syscall.EAGAIN):
			l.engine.loop.retry(l.flush)
			return
		default:
			l.session.End(fmt.Errorf("%w: sending: %w", transport.ErrUnreachable, err))
			return
		}
	}
}

func (l *link) send(m peering.Message) error {
	more := libzmq.Flag(0)
	if m.Two {
		more = libzmq.SNDMORE
	}
	if l.id != nil {
		if _, err := l.socket.SendBytes(l.id, libzmq.DONTWAIT|libzmq.SNDMORE); err != nil {
			return err
		}
	}
	for frame := range m.Envelope.Frames() {
		if _, err := l.socket.Send(frame, libzmq.DONTWAIT|libzmq.SNDMORE); err != nil {
			return err
		}
	}
	_, err := l.socket.SendBytes(m.Frame[peering.Headroom:], libzmq.DONTWAIT|more)
	if err == nil && m.Two {
		_, err = l.socket.SendBytes(m.Body, libzmq.DONTWAIT)
	}
	return err
}

// receive passes a message to the session.
func (l *link) receive(frames [][]byte) error {
	l.session.Heard()
	err := l.session.Frame(frames[0], len(frames) > 1)
	for err == nil && l.session.InMessage() {
		frames = frames[1:]
		err = l.session.Frame(frames[0], len(frames) > 1)
	}
	if err != nil || len(frames) == 1 {
		return err
	}
	body, err := l.session.Room(len(frames[1]))
	if err == nil {
		copy(body, frames[1])
		l.session.Second()
	}
	return err
}

// turn limits the messages that are received before other sockets have their turn.
const turn = 64

// route is an accepted connection.
type route struct{ link }

// Close implements peering.Link.
func (r *route) Close() { r.engine.loop.post(func() { r.end(r.session.Cause()) }) }

// end ends the session. A ROUTER cannot close the connection. Instead it refuses all further
// messages on it, so that the peer dials again.
func (r *route) end(cause error) {
	if !r.closed {
		r.closed = true
		delete(r.engine.routes, string(r.id))
		r.session.Closed(cause)
	}
}

// receive takes messages from the ROUTER.
func (e *Engine) receive() {
	for range turn {
		id, err := e.router.RecvBytes(libzmq.DONTWAIT)
		if err != nil {
			return
		}
		frames, metadata, err := e.router.RecvMessageBytesWithMetadata(libzmq.DONTWAIT, "User-Id", "Peer-Address", "Socket-Type")
		if err != nil {
			return
		}
		r := e.routes[string(id)]
		if r == nil {
			r = e.accept(id, metadata)
		}
		if err := r.receive(frames); err != nil {
			if refusal, ok := r.session.Refusal(err); ok {
				_ = r.send(refusal)
			}
			r.end(err)
		}
	}
}

// forgetIdleClients ends the sessions of idle clients whenever the number of sessions has doubled. A
// ROUTER does not see them disconnect. The next message of such a client opens a new session.
func (e *Engine) forgetIdleClients() {
	if len(e.routes) < 2*e.kept+minForgotten {
		return
	}

	for _, r := range e.routes {
		if r.session.IsIdleClient() {
			r.end(transport.ErrUnreachable)
		}
	}
	e.kept = len(e.routes)
}

// minForgotten is the number of sessions below which idle clients keep their sessions.
const minForgotten = 64

// accept creates the session for the first message of a connection.
func (e *Engine) accept(id []byte, metadata map[string]string) *route {
	e.forgetIdleClients()

	r := &route{link{engine: e, socket: e.router, id: id}}
	r.session = e.node.Accept(r, metadata["Peer-Address"])
	r.session.SetSocketType(metadata["Socket-Type"])
	if key, err := hex.DecodeString(metadata["User-Id"]); err == nil {
		r.session.Authenticate(key)
	}
	e.routes[string(id)] = r
	r.flush()
	return r
}
