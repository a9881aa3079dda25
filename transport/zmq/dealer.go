//go:build cgo

package zmq

import (
	"context"
	"errors"
	"fmt"
	"math"
	"syscall"

	libzmq "github.com/pebbe/zmq4"

	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/internal/peering"
)

// dealer is a connection that this node dials, with a socket of its own.
type dealer struct {
	link
	address string
	monitor *libzmq.Socket // reports the end of the connection
	ended   chan error     // gets the reason when the sockets are closed
}

func (e *Engine) dial(_ context.Context, address string) (peering.Connection, error) {
	return &dealer{link: link{engine: e}, address: address, ended: make(chan error, 1)}, nil
}

// Run implements peering.Connection.
func (d *dealer) Run(s *peering.Session) error {
	if !d.engine.loop.post(func() { d.open(s) }) {
		return transport.ErrClosed
	}
	return <-d.ended
}

// Close implements peering.Link.
func (d *dealer) Close() { d.engine.loop.post(func() { d.end(transport.ErrClosed) }) }

func (d *dealer) open(s *peering.Session) {
	d.session = s
	if d.closed {
		return
	}
	if err := d.connect(); err != nil {
		d.end(err)
		return
	}
	d.flush()
}

func (d *dealer) connect() (err error) {
	l := d.engine.loop
	if d.socket, err = l.open(libzmq.DEALER, configure, d.engine.configureDealer); err != nil {
		return err
	}
	l.handle(d.socket, func() { d.receiveAll(turn) })
	events := fmt.Sprintf("inproc://monitor-%p", d)
	const ends = libzmq.EVENT_CLOSED | libzmq.EVENT_DISCONNECTED | libzmq.EVENT_HANDSHAKE_FAILED_AUTH |
		libzmq.EVENT_HANDSHAKE_FAILED_PROTOCOL | libzmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL
	if err = d.socket.Monitor(events, ends); err != nil {
		return fmt.Errorf("monitoring a socket: %w", err)
	}
	if d.monitor, err = l.open(libzmq.PAIR, func(z *libzmq.Socket) error { return z.Connect(events) }); err != nil {
		return err
	}
	l.handle(d.monitor, d.watch)
	return d.socket.Connect("tcp://" + d.address)
}

// end closes the sockets, unless they are already closed.
func (d *dealer) end(cause error) {
	if d.closed {
		return
	}
	d.closed = true
	if d.socket != nil {
		// Stop the monitor before its PAIR socket is closed: libzmq's I/O thread would block on the next event.
		_ = d.socket.Monitor("", 0)
		d.engine.loop.close(d.socket)
	}
	if d.monitor != nil {
		d.engine.loop.close(d.monitor)
	}
	d.ended <- cause
}

// receiveAll takes the messages that have arrived, up to the given number.
func (d *dealer) receiveAll(most int) {
	for range most {
		frames, err := d.socket.RecvMessageBytes(libzmq.DONTWAIT)
		if err != nil {
			return
		}
		if err := d.receive(frames); err != nil {
			d.end(err)
			return
		}
	}
}

// watch processes events of the connection. Only the first event is used.
func (d *dealer) watch() {
	event, _, value, err := d.monitor.RecvEvent(libzmq.DONTWAIT)
	if err != nil {
		return
	}
	d.receiveAll(math.MaxInt) // deliver the messages that arrived before the end
	_, open := d.session.Remote()
	d.end(eventError(event, value))
	if open {
		d.engine.node.EndAccepted(d.session, fmt.Errorf("%w: this node's own connection to the peer ended", transport.ErrUnreachable))
	}
}

// eventError returns why a connection ended, according to an event.
func eventError(event libzmq.Event, value int) error {
	switch event {
	case libzmq.EVENT_CLOSED:
		return errors.New("connection refused")
	case libzmq.EVENT_HANDSHAKE_FAILED_AUTH:
		return fmt.Errorf("%w: it rejected this node's key: the cluster keys differ, or this node is not in its list of peers (%d)",
			transport.ErrNotAdmitted, value)
	case libzmq.EVENT_HANDSHAKE_FAILED_PROTOCOL:
		return fmt.Errorf("the program at this address does not speak ZeroMQ, or the cluster keys differ (%#x)", value)
	case libzmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL:
		return fmt.Errorf("the connection ended during the handshake, as when the cluster keys differ: %w", syscall.Errno(value))
	}
	return errors.New("the connection ended")
}
