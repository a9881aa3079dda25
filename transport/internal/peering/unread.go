package peering

import (
	"fmt"
	"time"

	"github.com/kith-go/kith/transport"
)

// The messenger starts a client's requests only while their replies are likely to fit into the
// backlog. This file covers what it cannot foresee. No answer is ever dropped: the connection ends.

const (
	// maxUnread is how many bytes of unanswered requests and refusals a session keeps beyond
	// Setup.MaxBacklog.
	maxUnread = 64 << 20
	// refusalSize is about the size of an error with which a request is refused.
	refusalSize = 256
	// If replies turn out so large that they fill the backlog excessFactor times, the client must
	// take some of them within stallTime.
	excessFactor, stallTime = 4, 3 * time.Second
)

var errUnread = fmt.Errorf("%w: the client does not read its answers", transport.ErrOverloaded)

var _ transport.PausingConn = (*Session)(nil)

// Pause implements transport.PausingConn.
func (s *Session) Pause(resume <-chan struct{}) bool {
	if s.node.cfg.Pauses {
		s.client.resume = resume
	}
	return s.node.cfg.Pauses
}

// TakePause returns nil, or a channel for which the engine must wait before it receives the next
// frame. Only the receiving goroutine may call it.
func (s *Session) TakePause() (resume <-chan struct{}) {
	if resume = s.client.resume; resume != nil {
		s.client.resume = nil
	}
	return resume
}

// checkUnreadLocked fails if a client keeps sending requests without reading their refusals.
func (s *Session) checkUnreadLocked() error {
	if s.client.held+s.out.bytes[upkeep]-maxUnread > s.node.setup.MaxBacklog {
		return errUnread
	}
	return nil
}

// Progressed records that the engine has written a part of a large batch.
func (s *Session) Progressed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.progressed = true
}

// hasStalled reports whether a client with far too many unread replies has stopped reading. The
// argument paused means that this process has not run for a while.
func (s *Session) hasStalled(paused bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	q := &s.out
	if paused || q.progressed || s.client.wrote.IsZero() || q.bytes.total()/excessFactor <= max(s.node.setup.MaxBacklog, maxUnread) {
		q.progressed, s.client.wrote = false, time.Now()
	}
	return time.Since(s.client.wrote) >= stallTime
}
