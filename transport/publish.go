package transport

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Publish sends a message to all nodes, including this one, that subscribe to the topic, and
// returns the number of connections it was sent along. It does not block and stores nothing for
// later subscribers. Subscribers that are not connected, or whose connection has
// Limits.PublishBacklog bytes of publications waiting, are skipped and receive a LagError. Ctx
// supplies only the trace context. The error is ErrSubject, ErrTooLarge or ErrClosed, and nothing
// was sent then.
//
// In a fleet, a node that is not a hub, or is only a stand-in hub, sends the message to one hub,
// which passes it on. That counts as one connection, whether there are subscribers or not. Without a
// connection to a hub, the message waits for up to ten seconds.
func (m *Messenger) Publish(ctx context.Context, topic string, body []byte, opts ...CallOption) (reached int, err error) {
	msg := Message{Subject: topic, Header: withTrace(ctx, applyOptions(opts).header), Body: body}
	if err = m.checkMessage(msg); err == nil && m.isShut() {
		err = ErrClosed
	}
	var head []byte
	if err == nil {
		head, err = packet{kind: kindPublish, subject: topic, header: msg.Header}.appendHead(make([]byte, 0, 128))
	}
	var relayed []byte
	if err == nil && !m.layout.Load().isRegularHub {
		relayed, err = relayHead(head, m.self.Name)
	}
	if err != nil {
		return 0, outcome.With("publish", topic, err, outcome.NotDone)
	}

	if relayed == nil {
		m.carrier.note()
	}
	var buffer [16]*peerConn
	subscribers := m.subscribers.match(buffer[:0], topic)
	if len(subscribers) > 0 || relayed != nil {
		body = bytes.Clone(body) // one copy for all connections
	}
	for _, c := range subscribers {
		if relayed != nil && c.takesRelayed.Load() && c.remote.Name != m.self.Name {
			continue // this subscriber gets the message from the hub
		}
		if c.publish(Packet{head, body}) {
			reached++
		}
	}
	if relayed != nil && m.relay.send(Packet{relayed, body}) {
		reached++
	}
	return reached, nil
}

// subscribers are the connections on which peers and clients subscribe to this node's publications.
type subscribers struct {
	mu       sync.RWMutex
	index    prefixIndex[*peerConn]
	prefixes map[*peerConn]map[string]struct{}
}

// all returns the connections that have subscriptions.
func (s *subscribers) all() (conns []*peerConn) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for c, prefixes := range s.prefixes {
		if len(prefixes) > 0 {
			conns = append(conns, c)
		}
	}
	return conns
}

func (s *subscribers) init() { s.prefixes = map[*peerConn]map[string]struct{}{} }

func (s *subscribers) match(dst []*peerConn, topic string) []*peerConn {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.index.match(dst, topic)
}

// subscribe adds a prefix and confirms it.
func (s *subscribers) subscribe(c *peerConn, h head) error {
	prefix := string(h.subject)
	if err := checkSubject(prefix, true); err != nil {
		return err
	}
	if h.value == wantsRelayed && c.remote.Name != "" {
		c.takesRelayed.Store(true)
	}
	if err := s.add(c, prefix, c.m.config.Limits.Prefixes); err != nil {
		return err
	}

	confirmation := packet{kind: kindSubscribed, id: h.id}
	if c.takesRelayed.Load() && c.m.carrier.carried.Load() {
		confirmation.value, confirmation.header = hasCarried, c.m.carrier.quiet()
	}
	c.sendFromReceiver(confirmation)
	return nil
}

func (s *subscribers) add(c *peerConn, prefix string, limit int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.isClosed() { // remove runs only after c is marked as closed
		return ErrUnreachable
	}
	own := s.prefixes[c]
	if own == nil {
		own = map[string]struct{}{}
		s.prefixes[c] = own
	}
	if _, ok := own[prefix]; !ok && len(own) >= limit {
		return errPrefixLimit
	}
	own[prefix] = struct{}{}
	s.index.add(prefix, c)
	return nil
}

func (s *subscribers) unsubscribe(c *peerConn, prefix string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.prefixes[c], prefix)
	s.index.remove(prefix, c)
}

func (s *subscribers) remove(c *peerConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for prefix := range s.prefixes[c] {
		s.index.remove(prefix, c)
	}
	delete(s.prefixes, c)
}

// publish sends a publication along the connection, or counts it as dropped if there is no room.
// After the first drop, all publications are dropped until the count has been sent, so that the
// count arrives exactly where publications are missing.
func (c *peerConn) publish(p Packet) (sent bool) {
	for n := c.dropped.Load(); n > 0; n = c.dropped.Load() {
		if c.dropped.CompareAndSwap(n, n+1) {
			return false
		}
	}
	if err := c.sendPublished(p); !errors.Is(err, ErrFull) {
		return err == nil // otherwise the connection has ended, which its subscribers notice
	}
	if c.dropped.Add(1) == 1 {
		c.m.spawn(c.reportDropped)
	}
	return false
}

// sendPublished sends a publication. It returns ErrFull at Limits.PublishBacklog.
func (c *peerConn) sendPublished(p Packet) error {
	if c.conn.ClassBacklog(Published) >= c.m.config.Limits.PublishBacklog {
		return ErrFull
	}

	err := c.sendEncoded(Published, p)
	if c.remote.Name != "" { // a client that reads slowly must not delay a stop
		c.unflushed.note(c.m)
	}
	return err
}

// reportDropped waits for room and sends the number of dropped publications.
func (c *peerConn) reportDropped() {
	var wait retryDelay
	for {
		select {
		case <-wait.next():
		case <-c.closed:
			return
		}
		if c.conn.ClassBacklog(Published) > c.m.config.Limits.PublishBacklog/2 {
			continue
		}
		if n := c.dropped.Load(); c.send(packet{kind: kindLag, id: n}) == nil && c.dropped.Add(-n) == 0 {
			return
		}
	}
}
