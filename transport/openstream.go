package transport

import (
	"context"
	"errors"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/net/httpstream"
)

// StreamHandler serves one stream. When it returns, the stream is closed, as by Close if
// the result is nil and as by CloseWithError otherwise. The context ends when the stream
// fails, when this messenger closes, and when the handler returns.
type StreamHandler func(ctx context.Context, s *Stream) error

// HandleStream registers the handler for streams that are opened with this subject. Handle and
// HandleStream share one set of subjects. The option Concurrency limits the streams that are served
// at the same time; further streams are refused with ErrOverloaded.
func (m *Messenger) HandleStream(subject string, h StreamHandler, opts ...HandleOption) error {
	if h == nil {
		return errors.New("kith: nil handler")
	}
	return m.services.add(newService(m, subject, nil, h, opts))
}

// OpenStream opens a stream to the peer's handler. It waits until ctx ends for a connection
// and for the peer to accept the stream; afterwards ctx has no influence on the stream,
// which lives until Close or the end of the connection. OpenStream fails as Request does.
func (m *Messenger) OpenStream(ctx context.Context, peer, subject string, opts ...CallOption) (*Stream, error) {
	o := applyOptions(opts)
	request := Message{Subject: subject, Header: withTrace(ctx, o.header)}
	var s *Stream
	err := m.checkMessage(request)
	if err == nil {
		err = m.call(ctx, peer, o.failFast, func(c *peerConn) (sent bool, err error) {
			s, sent, err = c.openStream(ctx, request)
			return sent, err
		})
	}
	if err != nil {
		return nil, outcome.With("stream to "+peer, subject, err, outcome.NotDone)
	}
	return s, nil
}

// OpenStream is Messenger.OpenStream to this peer.
func (p *Peer) OpenStream(ctx context.Context, subject string, opts ...CallOption) (*Stream, error) {
	return p.m.OpenStream(ctx, p.name, subject, opts...)
}

// openStream opens a stream along this connection and waits for the peer to accept it.
func (c *peerConn) openStream(ctx context.Context, request Message) (_ *Stream, sent bool, _ error) {
	if ctx.Err() != nil {
		return nil, false, canceled(ctx, outcome.NotDone)
	}
	s := newStream(c, c.m.lastID.Add(1), request)
	s.onEnd = httpstream.Reporter(ctx)
	if err := s.register(); err != nil {
		return nil, false, notSent(err)
	}
	if err := c.send(packet{kind: kindOpen, id: s.id, value: uint32(s.allowed), subject: request.Subject, header: request.Header}); err != nil {
		s.fail(err)
		return nil, false, notSent(err)
	}
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})()
	s.mu.Lock()
	for !s.accepted && s.err == nil && ctx.Err() == nil {
		s.changed.Wait()
	}
	accepted, err := s.accepted, s.err
	s.mu.Unlock()
	switch {
	case accepted:
		return s, true, nil
	case err != nil:
		return nil, true, withOutcome(err, outcome.Unknown)
	}
	_ = s.CloseWithError(Coded("canceled", context.Cause(ctx)))
	return nil, true, canceled(ctx, outcome.Unknown)
}

// serveStream starts the handler of a stream that the peer opens. The first packet in return grants
// credit, which informs the peer that the stream is accepted.
func (c *peerConn) serveStream(h head) error {
	service := c.m.services.find(h.subject)
	if service == nil || service.stream == nil || service.subject == httpstream.Subject && c.remote.Name == "" {
		c.refuse(kindReset, h.id, statusNoHandler, "")
		return nil
	}
	s := newStream(c, h.id, Message{Peer: c.remote.Name, Client: c.remote.Client, Subject: service.subject, Header: h.header()})
	s.credit = int64(h.value)
	r := &call{conn: c, service: service, request: s.request, stream: s}
	r.parent = c.m.handlers
	if s.carriesHTTP() {
		r.parent = httpstream.WithEnd(r.parent)
		s.onEnd = httpstream.Reporter(r.parent)
	}
	s.cancel = r.end
	switch err := s.register(); {
	case errors.Is(err, ErrOverloaded):
		c.refuse(kindReset, h.id, statusOverloaded, c.m.tooManyStreams())
		return nil
	case err != nil:
		return err
	}
	service.start(r)
	return nil
}
