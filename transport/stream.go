package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/httpstream"
)

// maxChunk is the maximum number of bytes of a stream in one packet.
const maxChunk = 64 << 10

var errFlooded = errors.New("kith: the other side of the stream exceeded its credit")

// Stream is a bidirectional stream of bytes to one peer. Bytes arrive in order; an error means that some may be
// missing. Each side can end its own direction with CloseWrite and continue to read. It is a [net.Conn].
//
// Writes block while the other side has Limits.StreamWindow unread bytes, which bounds the memory of
// a stream on both sides. When the connection ends both directions fail with ErrUnreachable,
// ErrPeerRestarted or ErrClosed; what has arrived can still be read. The methods may be called by
// any number of goroutines; concurrent Writes do not mix.
type Stream struct {
	conn    *peerConn
	id      uint64
	request Message
	cancel  func()                  // ends the handler's context; nil on the side that opened the stream
	onEnd   context.CancelCauseFunc // see httpstream.WithEnd; may be nil

	mu       sync.Mutex
	changed  sync.Cond // broadcast after every change of the fields below
	accepted bool      // the other side has granted credit
	err      error     // both directions have failed

	inbox        bytes.Buffer
	window       int           // the most bytes that may wait in inbox
	granted      time.Duration // uptime of the last grant
	allowed      int           // bytes that the other side may still send
	consumed     int           // bytes that were read but not granted again yet
	ended        bool          // the other side sends no more
	readClosed   bool
	readDeadline deadline

	credit        int64 // bytes that may be sent
	writing       bool  // a Write or CloseWrite is in progress
	stopped       bool  // the other side reads no more
	writeClosed   bool
	endSent       bool
	writeDeadline deadline
}

func newStream(c *peerConn, id uint64, request Message) *Stream {
	s := &Stream{conn: c, id: id, request: request}
	s.window, s.allowed = s.firstWindow(), s.firstWindow()
	s.changed.L = &s.mu
	return s
}

// Peer returns the name of the other side; empty for a client that is not a peer.
func (s *Stream) Peer() string { return s.conn.remote.Name }

// Client returns the name of the ZeroMQ client that has opened the stream, or ""; see Message.Client.
func (s *Stream) Client() string { return s.conn.remote.Client }

// Subject returns the subject for which the stream was opened.
func (s *Stream) Subject() string { return s.request.Subject }

// Header returns the headers that were sent when the stream was opened. Do not modify them.
func (s *Stream) Header() Header { return s.request.Header }

// Read waits for at least one byte. It returns io.EOF after the other side's CloseWrite or
// Close, os.ErrDeadlineExceeded after the read deadline, and io.ErrClosedPipe after Close.
func (s *Stream) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	s.mu.Lock()
	for {
		switch {
		case s.readClosed:
			err = io.ErrClosedPipe
		case s.readDeadline.expired:
			err = os.ErrDeadlineExceeded
		case s.inbox.Len() > 0:
			n, _ = s.inbox.Read(p)
		case s.ended:
			err = io.EOF
		default:
			err = s.err
		}
		if n > 0 || err != nil {
			break
		}
		s.changed.Wait()
	}
	if s.inbox.Len() == 0 && (s.inbox.Cap() > maxChunk || s.carriesHTTP()) {
		s.inbox = bytes.Buffer{} // idle streams keep little memory
	}
	s.consumed += n
	grant := 0
	if s.consumed >= (s.window+1)/2 && !s.ended && !s.readClosed && s.err == nil {
		grant, s.consumed = s.consumed+s.growLocked(), 0
		s.allowed += grant
	}
	s.mu.Unlock()
	if grant > 0 { // the other side may be waiting for the credit
		_ = s.conn.sendWaiting(nil, packet{kind: kindCredit, id: s.id, value: uint32(grant)})
	}
	return n, err
}

// Write returns when all of p was sent, though not necessarily read, or fails: os.ErrDeadlineExceeded after the write
// deadline, ErrStopped if the other side has called Close, its error if it has called CloseWithError,
// io.ErrClosedPipe after Close or CloseWrite.
func (s *Stream) Write(p []byte) (written int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.writing && !s.writeDeadline.expired {
		s.changed.Wait()
	}
	if s.writeDeadline.expired {
		return 0, os.ErrDeadlineExceeded
	}
	s.writing = true
	defer s.doneWritingLocked()
	if s.carriesHTTP() && !s.conn.remote.Dialed {
		defer s.conn.unflushed.note(s.conn.m) // the data is a reply, so Drain waits for it
	}
	var wait retryDelay
	for {
		switch {
		case s.err != nil:
			return written, s.err
		case s.writeClosed:
			return written, io.ErrClosedPipe
		case s.stopped:
			return written, ErrStopped
		case written == len(p):
			return written, nil
		case s.writeDeadline.expired:
			return written, os.ErrDeadlineExceeded
		case s.credit == 0:
			s.changed.Wait()
			continue
		}
		chunk := p[written:][:min(int64(len(p)-written), s.credit, maxChunk, int64(s.conn.m.config.Limits.Message))]
		s.mu.Unlock()
		err := s.conn.send(packet{kind: kindData, id: s.id, body: chunk})
		if errors.Is(err, ErrFull) {
			<-wait.next()
		}
		s.mu.Lock()
		switch {
		case err == nil:
			written += len(chunk)
			s.credit -= int64(len(chunk))
			wait = retryDelay{}
		case !errors.Is(err, ErrFull) && s.err == nil:
			return written, err
		}
	}
}

func (s *Stream) doneWritingLocked() {
	s.writing = false
	s.changed.Broadcast()
}

// CloseWrite ends this side's direction: the other side reads io.EOF after everything that
// was written. It waits for a Write in progress.
func (s *Stream) CloseWrite() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writeClosed = true
	s.changed.Broadcast()
	for s.writing {
		s.changed.Wait()
	}
	if s.endSent || s.err != nil {
		return s.err
	}
	s.writing, s.endSent = true, true
	defer s.doneWritingLocked()
	s.mu.Unlock()
	err := s.conn.sendWaiting(nil, packet{kind: kindEnd, id: s.id})
	s.mu.Lock()
	s.forgetLocked()
	return err
}

// Close ends both directions. What was written still arrives, and the other side reads
// io.EOF after it. Unread data is discarded, and the other side's Writes fail with
// ErrStopped. Closing a stream again, or one that has failed, returns nil.
func (s *Stream) Close() error {
	s.mu.Lock()
	again, stop := s.readClosed, !s.ended && s.err == nil
	s.readClosed = true
	s.inbox = bytes.Buffer{}
	s.changed.Broadcast()
	s.mu.Unlock()
	if again {
		return nil
	}
	_ = s.CloseWrite()
	if stop {
		_ = s.conn.sendWaiting(nil, packet{kind: kindReset, id: s.id, value: uint32(statusStopped)})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked()
	return nil
}

// CloseWithError ends both directions at once. The other side gets a *RemoteError with the text of err,
// and with the code that err has from Coded, if any. There, Write returns that error at once, and Read
// returns it after the data that has arrived.
func (s *Stream) CloseWithError(err error) error {
	p := packet{kind: kindReset, id: s.id, value: uint32(statusHandler)}
	p.subject, p.body = encodeError(err)
	if _, panicked := err.(panicError); panicked {
		p.value, p.subject = uint32(statusPanic), ""
	}
	if s.fail(io.ErrClosedPipe) {
		_ = s.conn.sendWaiting(nil, p)
	}
	return nil
}

// SetDeadline sets the read and the write deadline.
func (s *Stream) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

// SetReadDeadline makes Reads, including those in progress, fail with
// os.ErrDeadlineExceeded from t on. The zero time means no deadline.
func (s *Stream) SetReadDeadline(t time.Time) error { return s.setDeadline(&s.readDeadline, t) }

// SetWriteDeadline does the same for Writes.
func (s *Stream) SetWriteDeadline(t time.Time) error { return s.setDeadline(&s.writeDeadline, t) }

type deadline struct {
	timer   *time.Timer
	expired bool
}

func (s *Stream) setDeadline(d *deadline, t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
	}
	left := time.Until(t)
	d.timer, d.expired = nil, !t.IsZero() && left <= 0
	if left > 0 {
		var timer *time.Timer
		timer = time.AfterFunc(left, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if d.timer == timer { // not replaced meanwhile
				d.expired = true
				s.changed.Broadcast()
			}
		})
		d.timer = timer
	}
	s.changed.Broadcast()
	return nil
}

// receive processes a packet for the stream.
func (s *Stream) receive(h head, body []byte) error {
	if h.kind == kindReset && status(h.value) != statusStopped {
		s.fail(s.decodeReset(h, body))
		return nil
	}
	s.mu.Lock()
	flooded := false
	switch h.kind {
	case kindData:
		if flooded = len(body) > s.allowed || s.ended; flooded {
			break
		}
		s.allowed -= len(body)
		switch {
		case s.readClosed || s.err != nil:
		case s.carriesHTTP() && s.inbox.Len() == 0: // the stream has kept no buffer
			s.inbox = *bytes.NewBuffer(body[:len(body):len(body)])
		default:
			s.inbox.Write(body)
		}
	case kindEnd:
		s.ended = true
		s.forgetLocked()
	case kindCredit:
		s.accepted = true
		s.credit = min(s.credit+int64(h.value), 1<<40) // keeps the sum from overflowing
	case kindReset:
		s.stopped = true
	}
	s.changed.Broadcast()
	s.mu.Unlock()
	if h.kind == kindEnd && s.onEnd != nil {
		s.onEnd(io.EOF)
	}
	if flooded && s.fail(errFlooded) {
		s.conn.sendFromReceiver(packet{kind: kindReset, id: s.id, value: uint32(statusHandler), subject: codeError, body: []byte(errFlooded.Error())})
		return errFlooded
	}
	return nil
}

func (s *Stream) decodeReset(h head, body []byte) error {
	if s.carriesHTTP() && status(h.value) == statusClosing {
		return httpstream.ErrStopping
	}
	return decodeError(h, body)
}

// fail ends both directions. It returns false if they had failed before.
func (s *Stream) fail(err error) bool {
	s.mu.Lock()
	first := s.err == nil
	if first {
		s.err = err
		s.unregisterLocked()
		s.changed.Broadcast()
	}
	s.mu.Unlock()
	if first && s.cancel != nil {
		s.cancel()
	}
	if first && s.onEnd != nil {
		s.onEnd(err)
	}
	return first
}

// forgetLocked removes the stream from the connection once both directions have ended.
func (s *Stream) forgetLocked() {
	if s.endSent && (s.ended || s.readClosed) {
		s.unregisterLocked()
	}
}
