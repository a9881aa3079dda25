//lint:file-ignore SA1019 This package implements the deprecated names.

package broadcast

import (
	"bytes"
	"context"
	"errors"
	"iter"

	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

const (
	// maxUnread is the number of broadcasts that a stream keeps for its reader.
	maxUnread = 256
	// maxWaiting is the number of messages that may wait for connections; more are dropped.
	maxWaiting = 1024
)

// stream is one iteration over Broadcasts.
type stream struct {
	name   string
	unread chan membership.Broadcast
	err    error // set before unread is closed
}

// Broadcast sends a message to all recipients. It does not block.
func (h *Hub) Broadcast(m *transport.Messenger, name string, payload []byte) error {
	body, err := encode("broadcast", name, payload, membership.MaxBroadcast)
	if err != nil {
		return err
	}
	recipients, err := h.recipients()
	if err != nil {
		return err
	}

	for _, peer := range recipients {
		err := m.Send(context.Background(), peer, SubjectBroadcast, body, transport.FailFast())
		switch {
		case err != nil && peer == m.Self().Name: // the messenger is closed or disabled
			return err
		case errors.Is(err, transport.ErrUnreachable):
			h.sendLater(m, peer, body)
		}
	}
	return nil
}

// sendLater sends a message in the background, to a member that gossip has found before the
// messenger has.
func (h *Hub) sendLater(m *transport.Messenger, peer string, body []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed || h.waiting == maxWaiting {
		return
	}

	h.waiting++
	h.wg.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_ = m.Send(ctx, peer, SubjectBroadcast, body) // broadcasts may be lost

		h.mu.Lock()
		defer h.mu.Unlock()
		h.waiting--
	})
}

// ServeBroadcast is the handler of SubjectBroadcast.
func (h *Hub) ServeBroadcast(_ context.Context, m transport.Message) (transport.Message, error) {
	name, payload, err := decode(m, membership.MaxBroadcast)
	if err != nil {
		return transport.Message{}, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.streams {
		if s.name != name {
			continue
		}
		select {
		case s.unread <- membership.Broadcast{Name: name, Payload: bytes.Clone(payload)}:
		default:
			h.endLocked(s, membership.ErrLagged)
		}
	}
	return transport.Message{}, nil
}

// Broadcasts streams the broadcasts with this name that arrive during the iteration.
func (h *Hub) Broadcasts(ctx context.Context, name string) iter.Seq2[membership.Broadcast, error] {
	return func(yield func(membership.Broadcast, error) bool) {
		s := h.open(name)
		defer h.remove(s)

		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case b, ok := <-s.unread:
				if !ok {
					yield(b, s.err)
					return
				}
				if !yield(b, nil) {
					return
				}
			}
		}
	}
}

func (h *Hub) open(name string) *stream {
	s := &stream{name: name, unread: make(chan membership.Broadcast, maxUnread)}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.streams[s] = struct{}{}
	if h.closed {
		h.endLocked(s, transport.ErrClosed)
	}
	return s
}

func (h *Hub) remove(s *stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.streams, s)
}

// endLocked ends a stream with err, after its unread broadcasts.
func (h *Hub) endLocked(s *stream, err error) {
	delete(h.streams, s)
	s.err = err
	close(s.unread)
}
