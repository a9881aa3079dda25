package transport

import (
	"math"
	"slices"
	"sync"
)

// subscriptions holds this node's subscriptions. Their prefixes are announced to every hub along the
// connection that this node dialed. This node itself knows them at once.
type subscriptions struct {
	m   *Messenger
	own *peerConn // the accepted end of the loopback connection

	mu      sync.RWMutex
	closed  bool
	index   prefixIndex[*Subscription]
	sockets map[string]int         // how many SUB sockets have each prefix
	conns   map[*peerConn]struct{} // dialed and open
	rounds  map[string]int         // the last reported round of each carrier
	changed chan struct{}          // closed and replaced when Ready may succeed or fail now
}

// announcements are the prefixes that this node has sent to one peer. If a prefix changes several
// times before it is sent, the peer gets only its latest state. Guarded by subscriptions.mu.
type announcements struct {
	dirty       map[string]struct{} // prefixes that may have to be announced or withdrawn
	queue       fifo[string]        // the dirty prefixes, in the order of their changes
	sent        map[string]uint64   // announced prefixes and the IDs of the packets
	unconfirmed map[uint64]string   // by ID
	refused     map[string]bool     // the unconfirmed prefixes for which the peer had no room
	watch       watchState
	sending     bool // a goroutine is sending announcements
	implicit    bool // the peer is this node, which knows all prefixes without a packet

	retrying  bool   // a goroutine calls retryPrefixes
	retryUpTo uint64 // the last ID before the latest withdrawal
}

func (a *announcements) init() {
	a.dirty, a.sent, a.unconfirmed = map[string]struct{}{}, map[string]uint64{}, map[uint64]string{}
	a.refused = map[string]bool{}
}

func (a *announcements) markDirty(prefix string) {
	if _, dirty := a.dirty[prefix]; !dirty && !a.implicit {
		a.dirty[prefix] = struct{}{}
		a.queue.push(prefix)
	}
}

func (a *announcements) confirmed(prefix string) bool {
	id, ok := a.sent[prefix]
	_, waiting := a.unconfirmed[id]
	return a.implicit || ok && !waiting
}

func (t *subscriptions) init(m *Messenger) {
	t.m = m
	t.conns = map[*peerConn]struct{}{}
	t.rounds, t.sockets = map[string]int{}, map[string]int{}
	t.changed = make(chan struct{})
}

func (t *subscriptions) add(s *Subscription) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return ErrClosed
	}
	t.addLocked(s)
	return nil
}

func (t *subscriptions) addLocked(s *Subscription) {
	// A new prefix is not established here, even without peers: the routes may not be set yet.
	if t.index.add(s.prefix, s) {
		t.announceLocked(s.prefix)
	} else {
		s.established = t.isReadyLocked(s.prefix)
	}
	for _, peer := range t.refusersLocked(s.prefix) {
		s.push(delivery{lag: &LagError{Peer: peer}})
	}
}

func (t *subscriptions) remove(s *Subscription) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.index.remove(s.prefix, s) {
		t.announceLocked(s.prefix)
	}
}

// announceLocked informs this node at once, and all peers in the background, that a prefix was added
// or removed.
func (t *subscriptions) announceLocked(prefix string) {
	if _, wanted := t.index.byPrefix[prefix]; wanted {
		_ = t.m.subscribers.add(t.own, prefix, math.MaxInt) // fails only while the messenger closes
	} else {
		t.m.subscribers.unsubscribe(t.own, prefix)
	}

	for c := range t.conns {
		c.announced.markDirty(prefix)
		t.sendLocked(c)
	}
}

func (t *subscriptions) sendLocked(c *peerConn) {
	if !c.announced.sending && (len(c.announced.dirty) > 0 || t.needsWatchLocked(c)) {
		c.announced.sending = c.m.spawn(func() {
			for p, ok := t.nextAnnouncement(c); ok && c.sendWaiting(nil, p) == nil; p, ok = t.nextAnnouncement(c) {
			}
		})
	}
}

// needsWatchLocked reports whether the watch of subjectCarrier must be sent to a hub now.
func (t *subscriptions) needsWatchLocked(c *peerConn) bool {
	return c.announced.watch == watchDue && len(t.index.byPrefix) > 0
}

// nextAnnouncement returns the next packet to send to a peer. If it returns false, the sending
// goroutine must end.
func (t *subscriptions) nextAnnouncement(c *peerConn) (packet, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	a := &c.announced
	if t.needsWatchLocked(c) {
		a.watch = watchSent
		return packet{kind: kindWatch, id: carrierWatchID, subject: subjectCarrier}, true
	}

	for a.queue.len() > 0 {
		prefix, _ := a.queue.pop()
		delete(a.dirty, prefix)
		_, wanted := t.index.byPrefix[prefix]
		id, sent := a.sent[prefix]
		switch {
		case wanted && !a.confirmed(prefix):
			if !sent {
				id = c.m.lastID.Add(1)
				a.sent[prefix], a.unconfirmed[id] = id, prefix
			}
			return packet{kind: kindSubscribe, id: id, value: wantsRelayed, subject: prefix}, true
		case sent && !wanted:
			delete(a.sent, prefix)
			delete(a.unconfirmed, id)
			delete(a.refused, prefix)
			t.madeRoomLocked(c)
			return packet{kind: kindUnsubscribe, subject: prefix}, true
		}
	}
	a.sending = false
	return packet{}, false
}

// connOpened announces all prefixes along a new connection. In a fleet it also watches the
// carriers, unless it does that already.
func (t *subscriptions) connOpened(c *peerConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || c.isClosed() { // connClosed runs only after c is marked as closed
		return
	}

	if _, known := t.conns[c]; !known {
		t.conns[c] = struct{}{}
		for prefix := range t.index.byPrefix {
			c.announced.markDirty(prefix)
		}
	}
	if t.m.inFleet() && c.announced.watch == watchNotNeeded {
		c.announced.watch = watchDue
	}
	t.sendLocked(c)
	t.notifyLocked()
}

// ready reports whether all hubs that are up or connecting know of a subscription.
// If not, changed is closed when the answer may have changed.
func (t *subscriptions) ready(s *Subscription) (ready bool, changed <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	switch {
	case t.closed:
		return false, nil, ErrClosed
	case !t.isReadyLocked(s.prefix):
		return false, t.changed, nil
	}
	s.established = true
	return true, nil, nil
}

// hubsChanged checks the subscriptions again after a change of the hubs or of their states.
func (t *subscriptions) hubsChanged() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.establishAllLocked()
}

func (t *subscriptions) notifyLocked() {
	close(t.changed)
	t.changed = make(chan struct{})
}

// topicOf returns the topic of a publication. Most publications have the same topic as the previous
// publication, so topicOf reuses that string instead of allocating.
func (c *peerConn) topicOf(h head) string {
	if last := c.lastTopic.Load(); last != nil && *last == string(h.subject) {
		return *last
	}
	topic := string(h.subject)
	c.lastTopic.Store(&topic)
	return topic
}

// deliver passes a publication to the subscriptions that match.
func (t *subscriptions) deliver(c *peerConn, publisher string, h head, body []byte) {
	if c.peer != nil && c.peer.onDemand.Load() { // a former hub that others still use
		c.uses.touch()
	}

	topic := c.topicOf(h)
	var buffer [16]*Subscription
	t.mu.RLock()
	matching := t.index.match(buffer[:0], topic)
	if len(matching) > 1 {
		matching = slices.DeleteFunc(matching, (*Subscription).isShadowedLocked)
	}
	t.mu.RUnlock()
	d := delivery{message: Message{Peer: publisher, Subject: topic, Header: h.header(), Body: body}}
	var forSockets []byte // the head in the form that SUB sockets expect
	for _, s := range matching {
		switch {
		case s.socket != nil && topic == topicLost: // older releases let programs publish it
		case s.socket != nil:
			if forSockets == nil {
				forSockets, _ = packet{kind: kindPublish, subject: topic}.appendHead(make([]byte, 0, fixedHead+len(topic)))
			}
			s.socket.publishToSocket(Packet{forSockets, body})
		case !s.exact || s.prefix == topic:
			s.push(d)
		}
	}
}

// deliverLag reports to all subscriptions that a peer dropped publications.
func (t *subscriptions) deliverLag(peer string, dropped uint64) {
	t.mu.RLock()
	defer t.mu.RUnlock()

	told := map[*peerConn]bool{} // SUB sockets, which may have several prefixes
	for _, subs := range t.index.byPrefix {
		for _, s := range subs {
			if told[s.socket] {
				continue
			}
			told[s.socket] = s.socket != nil
			s.push(delivery{lag: &LagError{Peer: peer, Lost: dropped}})
		}
	}
}

func (t *subscriptions) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, subs := range t.index.byPrefix {
		for _, s := range subs {
			s.end()
		}
	}
	t.notifyLocked()
}
