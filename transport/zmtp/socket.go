package zmtp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
)

var errClientRejected = fmt.Errorf("%w: the node does not know this client's key; see `kith clients add` and Config.Messages.Clients",
	transport.ErrNotAdmitted)

// SocketType is the type of a [Socket].
type SocketType string

// The types of sockets that can connect to a node. They send and receive the same frames as those of
// libzmq.
const (
	// REQ adds an empty frame before each message that it sends, and removes it from each answer.
	REQ SocketType = "REQ"
	// DEALER sends and receives frames unchanged.
	DEALER SocketType = typeDealer
	// SUB receives publications; see [Socket.Subscribe].
	SUB SocketType = "SUB"
)

// SocketConfig configures a [Socket].
type SocketConfig struct {
	Type SocketType // required
	// ServerKey is the public key of the nodes, and Keys is the client's key pair, as `kith keygen
	// curve` prints them. Both are zero for a cluster without a key.
	ServerKey string
	Keys      clusterkey.CurvePair
}

// Socket is a plain ZeroMQ socket with one connection. It stands for a client in another language, in
// tests that cannot use libzmq; see kithtest.Cluster.Socket. docs/reference/wire.md describes the
// frames. Unlike libzmq, a Socket has no queues, and does not connect again.
//
// One goroutine may send and subscribe while another one receives. Close may be called at any time.
type Socket struct {
	kind   SocketType
	conn   net.Conn
	in     reader
	cipher *cipher // nil without a cluster key
}

// NewSocket does the handshake on a connection to a node's message port. It blocks until the node has
// admitted or refused the client, or ctx ends. The socket owns conn, which is closed after an error.
func NewSocket(ctx context.Context, conn net.Conn, cfg SocketConfig) (*Socket, error) {
	s := &Socket{kind: cfg.Type, conn: conn, in: reader{src: conn, limit: maxSealedBuffer}}
	if err := until(ctx, conn.SetDeadline, func() error { return s.handshake(cfg) }); err != nil {
		return nil, s.fail("connect", err)
	}
	return s, nil
}

func (s *Socket) handshake(cfg SocketConfig) error {
	mechanism := mechanismNull
	if cfg.ServerKey != "" {
		mechanism = mechanismCurve
	}
	if _, err := s.conn.Write(appendGreeting(nil, mechanism, false)); err != nil {
		return err
	}
	if err := s.in.greeting(mechanism); err != nil {
		return err
	}

	metadata := appendMetadata(nil, string(cfg.Type))
	ask := func(command []byte, answer string) ([]byte, error) { return exchange(s.conn, &s.in, command, answer) }
	if mechanism == mechanismNull {
		_, err := ask(appendCommand(nil, "READY", metadata), "READY")
		return err
	}

	server, serverErr := decodeKey(cfg.ServerKey)
	own, ownErr := decodePair(cfg.Keys)
	if err := errors.Join(serverErr, ownErr); err != nil {
		return err
	}
	client := curveClient{server: server, own: own}
	_, err := client.handshake(ask, metadata)
	s.cipher = client.cipher
	if errors.Is(err, errRejected) {
		return errClientRejected
	}
	return err
}

// Send sends a message. It blocks until the connection has taken all frames, or ctx ends. After an
// error the socket is closed.
func (s *Socket) Send(ctx context.Context, frames ...[]byte) error {
	if s.kind == REQ {
		frames = append([][]byte{nil}, frames...)
	}

	w := writer{cipher: s.cipher}
	for i, frame := range frames {
		w.join(header{more: i < len(frames)-1}, frame)
	}
	return s.write(ctx, w.joined)
}

// Subscribe makes a SUB socket receive the publications whose topic begins with prefix. It blocks and
// fails as Send does. As with libzmq, the subscription takes effect some time after the call.
func (s *Socket) Subscribe(ctx context.Context, prefix string) error {
	w := writer{cipher: s.cipher}
	w.join(header{command: true}, []byte("\x09SUBSCRIBE"+prefix))
	return s.write(ctx, w.joined)
}

func (s *Socket) write(ctx context.Context, data []byte) error {
	err := until(ctx, s.conn.SetWriteDeadline, func() error {
		_, err := s.conn.Write(data)
		return err
	})
	if err != nil {
		return s.fail("send", err)
	}
	return nil
}

// Receive returns the frames of the next message, which belong to the caller. It blocks until a
// message has arrived, or ctx ends. If ctx ends before the message has begun, the error wraps its
// cause, and the socket stays usable. After any other error the socket is closed.
func (s *Socket) Receive(ctx context.Context) (frames [][]byte, _ error) {
	begun := false
	err := until(ctx, s.conn.SetReadDeadline, func() (err error) {
		if err := s.in.fill(1); err != nil {
			return err
		}
		begun = true
		frames, err = s.readMessage()
		return err
	})

	switch {
	case err == nil:
	case !begun && ctx.Err() != nil:
		return nil, fmt.Errorf("zmtp: receive: %w", err)
	default:
		return nil, s.fail("receive", err)
	}
	if s.kind == REQ && len(frames[0]) == 0 {
		frames = frames[1:]
	}
	return frames, nil
}

// readMessage returns at least one frame. It skips commands.
func (s *Socket) readMessage() (frames [][]byte, _ error) {
	for {
		h, err := s.in.header()
		if err != nil {
			return nil, err
		}
		frame, err := s.in.take(h.size)
		if err == nil && s.cipher != nil {
			h, frame, err = s.cipher.openFrame(frame)
		}
		if err != nil {
			return nil, err
		}

		if h.command {
			continue
		}
		if frames = append(frames, bytes.Clone(frame)); !h.more {
			return frames, nil
		}
	}
}

// Close closes the connection, which ends the calls in progress.
func (s *Socket) Close() error { return s.conn.Close() }

// fail closes the socket, and returns the error of an operation.
func (s *Socket) fail(op string, err error) error {
	s.conn.Close()
	return fmt.Errorf("zmtp: %s: %w", op, err)
}

// until calls transfer, and interrupts it with a deadline when ctx ends. The error is then the cause
// of ctx.
func until(ctx context.Context, setDeadline func(time.Time) error, transfer func() error) error {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(interrupted)
		setDeadline(time.Unix(1, 0))
	})

	err := transfer()
	if stop() {
		return err
	}

	<-interrupted
	setDeadline(time.Time{})
	if err != nil {
		return context.Cause(ctx)
	}
	return nil
}
