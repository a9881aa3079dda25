package transport

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// topicLost is the topic on which a SUB socket gets what a Subscription gets as a LagError. Only the
// socket's own node publishes on it.
const topicLost = "kith.lost"

// loss is a LagError, as the body of a publication on topicLost.
type loss struct {
	Peer string `json:"peer"`
	Lost uint64 `json:"lost"`
}

// subSocket holds the subscriptions of a ZeroMQ SUB socket. This node subscribes on the socket's
// behalf, so the socket gets the publications of the whole cluster.
type subSocket struct {
	// prefixes is guarded by subscriptions.mu. Its entries queue nothing: publications and losses go
	// straight to the connection. The entry of topicLost is nil, because no peer needs to know of it.
	prefixes map[string]*Subscription

	wantsLosses atomic.Bool // a prefix matches topicLost
	hasLosses   atomic.Bool // losses is not empty; written while mu is held

	mu        sync.Mutex
	losses    []loss // not sent yet; a peer has at most one with a number, and one without
	reporting bool   // a goroutine runs keepReporting
}

// hasShorter reports whether the socket has another prefix that matches all topics of this one.
func (s *subSocket) hasShorter(prefix string) bool {
	for n := range len(prefix) {
		if s.prefixes[prefix[:n]] != nil {
			return true
		}
	}
	return false
}

// addSocket subscribes a SUB socket to a prefix. All sockets together get half of Limits.Prefixes,
// because the peers apply one limit to the sockets' prefixes and the program's prefixes.
func (t *subscriptions) addSocket(c *peerConn, prefix string) error {
	if err := checkSubject(prefix, true); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	s := &c.socket
	if c.isClosed() { // socketClosed runs only after c is marked as closed
		return ErrUnreachable
	}
	if _, known := s.prefixes[prefix]; known {
		return nil
	}
	if s.prefixes == nil {
		s.prefixes = map[string]*Subscription{}
	}

	var entry *Subscription
	if prefix != topicLost {
		if t.sockets[prefix] == 0 && len(t.sockets) >= t.m.config.Limits.Prefixes/2 {
			c.reportLoss(LagError{Peer: t.m.self.Name})
			return errPrefixLimit
		}
		entry = &Subscription{m: t.m, prefix: prefix, began: t.m.uptime(), socket: c}
	}

	s.prefixes[prefix] = entry
	if strings.HasPrefix(topicLost, prefix) {
		s.wantsLosses.Store(true)
	}
	if entry != nil {
		t.sockets[prefix]++
		t.addLocked(entry)
	}
	return nil
}

// removeSocket ends one subscription of a SUB socket.
func (t *subscriptions) removeSocket(c *peerConn, prefix string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.removeSocketLocked(c, prefix)
	_, exact := c.socket.prefixes[topicLost]
	c.socket.wantsLosses.Store(exact || c.socket.hasShorter(topicLost))
}

// socketClosed ends all subscriptions of a SUB socket.
func (t *subscriptions) socketClosed(c *peerConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for prefix := range c.socket.prefixes {
		t.removeSocketLocked(c, prefix)
	}
}

func (t *subscriptions) removeSocketLocked(c *peerConn, prefix string) {
	entry := c.socket.prefixes[prefix]
	delete(c.socket.prefixes, prefix)
	if entry == nil {
		return
	}

	if t.sockets[prefix]--; t.sockets[prefix] == 0 {
		delete(t.sockets, prefix)
	}
	if t.index.remove(prefix, entry) {
		t.announceLocked(prefix)
	}
}

// isShadowedLocked reports whether s belongs to a SUB socket that gets the same publications through
// another prefix.
func (s *Subscription) isShadowedLocked() bool {
	return s.socket != nil && len(s.socket.socket.prefixes) > 1 && s.socket.socket.hasShorter(s.prefix)
}

// publishToSocket sends a publication to a SUB socket, behind the reports of earlier losses. Without
// room for them and for the publication, it counts as lost.
func (c *peerConn) publishToSocket(p Packet) {
	if !c.sendLosses() || errors.Is(c.sendPublished(p), ErrFull) {
		c.reportLoss(LagError{Lost: 1})
	}
}

// reportLoss tells a SUB socket of a loss, if it subscribes to topicLost. The report follows within
// milliseconds once there is room, or before the next publication. So losses that occur together
// share one report. It does not block.
func (c *peerConn) reportLoss(lag LagError) {
	s := &c.socket
	if !s.wantsLosses.Load() {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.losses, func(l loss) bool { return l.Peer == lag.Peer && (l.Lost == 0) == (lag.Lost == 0) }); i >= 0 {
		s.losses[i].Lost += lag.Lost
	} else {
		s.losses = append(s.losses, loss(lag))
	}

	s.hasLosses.Store(true)
	if !s.reporting {
		s.reporting = c.m.spawn(c.keepReporting)
	}
}

// keepReporting sends the losses of a SUB socket, and returns when none is left.
func (c *peerConn) keepReporting() {
	var wait retryDelay
	for s, again := &c.socket, true; again; {
		select {
		case <-wait.next():
		case <-c.closed:
			return
		}
		c.sendLosses()

		s.mu.Lock()
		again = len(s.losses) > 0
		s.reporting = again
		s.mu.Unlock()
	}
}

// sendLosses queues the reports that wait, and reports whether none is left. After the socket has been
// too slow, half of its backlog must be free, so that it does not get a report for each publication.
func (c *peerConn) sendLosses() bool {
	s := &c.socket
	if !s.hasLosses.Load() {
		return true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	limit := c.m.config.Limits.PublishBacklog
	if slices.ContainsFunc(s.losses, func(l loss) bool { return l.Peer == "" }) {
		limit /= 2
	}
	if c.conn.ClassBacklog(Published) > limit {
		return false
	}

	head, _ := packet{kind: kindPublish, subject: topicLost}.appendHead(nil) // only headers can fail
	for i, l := range s.losses {
		body, _ := json.Marshal(l) // strings and numbers cannot fail
		if errors.Is(c.sendEncoded(Published, Packet{head, body}), ErrFull) {
			s.losses = s.losses[i:]
			return false
		}
	}
	s.losses = nil
	s.hasLosses.Store(false)
	return true
}
