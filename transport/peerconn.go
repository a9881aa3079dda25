package transport

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
)

// peerConn is one connection to a peer or client. A connection that this node dialed carries this
// node's requests, streams and subscriptions, and the replies to them. An accepted connection
// carries the other side's. The comment on each field says to which of the two kinds it applies.
type peerConn struct {
	m      *Messenger
	conn   ClassConn
	remote Remote
	peer   *Peer  // nil if the remote was not a peer when it connected
	serial uint64 // grows with each connection of the messenger

	resumed bool // dialed: the previous connection to the peer broke; set before the first use

	pending      inProgress[chan answer] // dialed: requests that wait for replies
	announced    announcements           // dialed: subscriptions that the peer was sent
	serving      inProgress[*call]       // accepted: requests that wait for handlers or are processed
	lastTopic    atomic.Pointer[string]  // dialed: see topicOf
	dropped      atomic.Uint64           // accepted: see publish
	following    atomic.Bool             // dialed: a goroutine keeps handles up to date
	handles      peerHandlers            // dialed: the subjects that the peer handles
	streams      inProgress[*Stream]     // both
	httpStreams  inProgress[*Stream]     // both: the streams of package forward
	uses         useCount                // dialed: calls, so that an idle connection can be closed
	offering     atomic.Bool             // dialed: a goroutine tells the hub of this node's handlers
	takesRelayed atomic.Bool             // accepted: the subscriber understands kindRelay
	hasRelayed   atomic.Bool             // accepted: the peer has sent publications to be passed on

	pacer  pacer     // accepted: the requests of a client
	expiry expiry    // accepted: the deadlines of plain requests
	socket subSocket // accepted: the subscriptions of a SUB socket

	sighting atomic.Pointer[sighting] // accepted: see seemsToLead

	gotOneWay lastUse    // accepted: the connection has carried messages from Send
	unflushed lastUse    // both: this node has sent something that Drain waits for
	gate      oneWayGate // dialed: see announceDrain

	firstRoundTrip <-chan struct{} // dialed: see sendOneWay

	offerRefused chan struct{} // dialed: wakes keepOffering
	nextWarning  atomic.Int64  // both: uptime; see warn

	delayed   atomic.Int32 // goroutines of sendFromReceiver that wait for room
	closeOnce sync.Once
	closed    chan struct{}
	ended     atomic.Bool // set when the channel closed is closed; faster to read than the channel
}

func newPeerConn(m *Messenger, c Conn, r Remote, p *Peer) *peerConn {
	conn := &peerConn{m: m, conn: withClasses(c), remote: r, peer: p, closed: make(chan struct{})}
	conn.offerRefused = make(chan struct{}, 1)
	conn.announced.init()
	if r.Dialed {
		conn.firstRoundTrip = conn.conn.Flush()
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.opened++
	conn.serial = m.opened
	m.conns[conn] = struct{}{}
	return conn
}

// peerBehind returns the handle of the peer at the other end of a connection, or nil. It also returns
// nil if the other end claims this node's name.
func (m *Messenger) peerBehind(r Remote) *Peer {
	if r.Name == m.self.Name {
		return nil
	}
	return m.findPeer(r.Name)
}

// open registers a connection that the engine has opened.
func (m *Messenger) open(conn Conn, r Remote) *peerConn {
	p := m.peerBehind(r)
	c := newPeerConn(m, conn, r, p)
	if m.isShut() {
		c.Closed(ErrClosed)
		return c
	}
	if m.drain.announced.Load() {
		c.announceDrain()
	}
	if p == nil {
		return c
	}
	// A new incarnation proves that the process behind older connections is gone.
	m.mu.Lock()
	older := m.connsLocked(func(o *peerConn) bool {
		return o.remote.Name == r.Name && o.remote.Incarnation < r.Incarnation
	})
	m.mu.Unlock()
	for _, o := range older {
		o.Closed(ErrPeerRestarted)
	}
	if r.Dialed {
		p.connOpened(c)
		if !p.onDemand.Load() {
			c.attach()
		}
	}
	return c
}

// attach makes a dialed connection to a hub carry announcements: subscriptions and handlers. In a
// small cluster every peer is a hub. Call attach again after the layout changes, to add the
// announcements that are now needed.
func (c *peerConn) attach() {
	c.m.subs.connOpened(c)
	if !c.m.inFleet() {
		c.followHandlers()
		return
	}

	c.offerHandlers()
	c.m.directory.hubOpened(c)
	c.m.relay.wake()
}

// dialFailed handles a failed attempt to connect to a peer.
func (m *Messenger) dialFailed(peer string, err error) {
	if p := m.findPeer(peer); p != nil {
		p.dialFailed(err)
		m.subs.hubsChanged()
		m.relay.wake() // a stand-in may be the next choice
	}
}

// Closed fails everything that depends on the connection. The engine calls it. The messenger calls it
// too, if the messenger learns first that the connection has ended.
func (c *peerConn) Closed(err error) {
	c.closeOnce.Do(func() {
		c.m.mu.Lock()
		delete(c.m.conns, c)
		c.m.mu.Unlock()
		if c.peer != nil && c.remote.Dialed {
			c.peer.connClosed(c, err) // before c.closed is closed, because callers then ask for the next connection
		}
		c.ended.Store(true)
		close(c.closed)
		if !errors.Is(err, ErrPeerRestarted) && !errors.Is(err, ErrClosed) && !errors.Is(err, ErrUnreachable) {
			err = &brokenError{err}
		}
		for _, ch := range c.pending.close(err) {
			ch <- answer{err: err}
		}
		for _, s := range c.streams.close(err) {
			s.fail(err)
		}
		for _, s := range c.httpStreams.close(err) {
			s.fail(err)
		}
		for _, r := range c.serving.close(err) {
			r.abandon()
		}
		c.expiry.stop()
		c.m.subscribers.remove(c)
		c.m.subs.connClosed(c)
		c.m.subs.socketClosed(c)
		c.m.registry.connClosed(c)
		c.m.directory.hubClosed(c)
		c.m.relay.connClosed(c)
	})
}

func (c *peerConn) isClosed() bool { return c.ended.Load() }

// brokenError is ErrUnreachable with the reason for which the connection ended.
type brokenError struct{ cause error }

func (e *brokenError) Error() string   { return ErrUnreachable.Error() + ": " + e.cause.Error() }
func (e *brokenError) Unwrap() []error { return []error{ErrUnreachable, e.cause} }

// Receive processes one packet. It does not block.
func (c *peerConn) Receive(rawHead, body []byte) {
	if c.isClosed() {
		return
	}
	h, err := parseHead(rawHead)
	if err == nil && len(body) > c.m.config.Limits.Message {
		err = ErrTooLarge
	}
	if err == nil {
		if p := c.countedPeer(); p != nil {
			p.stats.in.add(len(rawHead) + len(body))
		}
		err = c.dispatch(h, rawHead, body)
	}
	if err != nil {
		c.m.rejected.Add(1)
		c.m.log.Debug("rejected a packet", "peer", c.remote.Name, "from", c.remote.Endpoint, "err", err)
		if errors.Is(err, errPrefixLimit) {
			c.reportLimit(h)
		}
		if errors.Is(err, errMalformed) && c.isFromClient() {
			c.warn("dropped a malformed message of a client", "from", c.remote.Endpoint, "error", err,
				"remedy", "a DEALER sends an empty frame before the subject; see docs/reference/wire.md")
		}
	}
}

var errDirection = errors.New("kith: packet kind not allowed in this direction")

func (c *peerConn) dispatch(h head, rawHead, body []byte) error {
	switch h.kind {
	case kindData, kindEnd, kindReset, kindCredit:
		if s, ok := c.streams.find(h.id); ok {
			return s.receive(h, body)
		}
		if s, ok := c.httpStreams.find(h.id); ok {
			return s.receive(h, body)
		}
		return nil // the stream has ended
	case kindRelay, kindGap:
		return c.receiveRelayed(h, rawHead, body)
	case kindReply, kindError, kindPublish, kindSubscribed, kindLag, kindProviders, kindRefused:
		if !c.remote.Dialed {
			return errDirection
		}
	default:
		if c.remote.Dialed {
			return errDirection
		}
	}
	switch h.kind {
	case kindReply:
		c.deliver(h.id, answer{header: h.header(), body: body})
	case kindError:
		if h.id == 0 && status(h.value) == statusClosing {
			c.gate.shut()
		}
		c.deliver(h.id, answer{err: decodeError(h, body)})
	case kindPublish:
		c.m.subs.deliver(c, c.remote.Name, h, body)
	case kindSubscribed:
		c.m.subs.confirm(c, h)
	case kindRefused:
		c.takeRefusal(h)
	case kindLag:
		c.m.subs.deliverLag(c.remote.Name, h.id)
	case kindRequest, kindSend:
		return c.serveRequest(h, body)
	case kindPlainRequest:
		return c.serveClient(h, body)
	case kindPlainSubscribe:
		return c.m.subs.addSocket(c, string(h.subject))
	case kindPlainUnsubscribe:
		c.m.subs.removeSocket(c, string(h.subject))
	case kindOpen:
		return c.serveStream(h)
	case kindCancel:
		c.cancel(h.id)
	case kindSubscribe:
		return c.m.subscribers.subscribe(c, h)
	case kindUnsubscribe:
		c.m.subscribers.unsubscribe(c, string(h.subject))
	case kindOffer:
		return c.m.registry.offer(c, h)
	case kindWatch:
		return c.m.registry.watch(c, h)
	case kindUnwatch:
		c.m.registry.unwatch(c, h.id)
	case kindProviders:
		if h.id == carrierWatchID {
			return c.m.subs.takeRounds(c, h)
		}
		return c.m.directory.update(c, h)
	default:
		return errMalformed
	}
	return nil
}

// send sends one packet. After an error, such as ErrUnreachable, ErrFull or ErrTooLarge, nothing was sent.
func (c *peerConn) send(p packet) error {
	buffer := c.m.heads.Get().(*[]byte)
	defer c.m.heads.Put(buffer)
	head, err := p.appendHead((*buffer)[:0])
	if err != nil {
		return err
	}
	*buffer = head
	return c.sendEncoded(p.class(), Packet{head, p.body})
}

func (c *peerConn) sendEncoded(class Class, p Packet) error {
	if c.isClosed() {
		return ErrUnreachable
	}
	err := c.conn.SendClass(class, p)
	if peer := c.countedPeer(); err == nil && peer != nil {
		peer.stats.out.add(p.Size())
	}
	return err
}

// countedPeer returns the peer in whose statistics this connection counts, or nil. A node can connect
// before it is listed.
func (c *peerConn) countedPeer() *Peer {
	if c.peer != nil || c.isFromClient() {
		return c.peer
	}
	return c.m.peerBehind(c.remote)
}

// sendWaiting is like send, but waits while the connection's queue is full. It returns ErrFull when
// stop is closed.
func (c *peerConn) sendWaiting(stop <-chan struct{}, p packet) error {
	var wait retryDelay
	for {
		err := c.send(p)
		if !errors.Is(err, ErrFull) {
			return err
		}
		select {
		case <-wait.next():
		case <-c.closed:
			return ErrUnreachable
		case <-stop:
			return ErrFull
		}
	}
}

// retryDelay paces attempts to send: engines do not report when a full queue has room.
type retryDelay struct{ attempts int }

func (d *retryDelay) next() <-chan time.Time {
	d.attempts++
	return time.After(retry.Backoff{Min: time.Millisecond, Max: 20 * time.Millisecond}.After(d.attempts))
}

// sendFromReceiver is sendWaiting for the engine's receiving goroutine, which must not
// block: another goroutine waits for room. The number of such goroutines is limited, so a peer that sends
// requests without reading the answers loses some answers.
func (c *peerConn) sendFromReceiver(p packet) {
	if err := c.send(p); !errors.Is(err, ErrFull) {
		return
	}
	if c.delayed.Add(1) <= maxDelayed && c.m.spawn(func() {
		defer c.delayed.Add(-1)
		_ = c.sendWaiting(c.m.closing, p)
	}) {
		return
	}
	c.delayed.Add(-1)
	c.m.dropped.Add(1)
}

const maxDelayed = 1 << 10
