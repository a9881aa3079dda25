package peering

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/transport"
)

// Link is the engine's side of a connection. Its methods do not block, and may be called by any
// number of goroutines.
type Link interface {
	// Wake reports that there are messages to send: the engine calls Next until it returns none.
	Wake()
	// Close reports that the session has ended: the engine closes the connection, and then calls Closed.
	Close()
}

// Session is one connection to a peer or client. It implements transport.ClassConn.
//
// Only the receiving goroutine may call Frame, Room, Second and Closed. Only the sending goroutine
// may call Next and Done. The engine calls Next once when the connection is established, and again
// after each Wake.
type Session struct {
	node     *Node
	link     Link
	dialed   string // the peer that this node dialed; empty for an accepted connection
	endpoint string // of the other end
	user     string // the owner of the other end's key

	// On the node's clock: when something last arrived, and when the session has opened.
	heard, openedAt atomic.Int64

	in       assembler
	weight   int    // the weight of the message that is arriving
	received uint64 // bytes of messages that have arrived
	acked    uint64 // how many of them have been acknowledged

	client client // unused if the other end is a node

	// backlog is the total of out.bytes. It is read for each request of a client, which must not wait
	// for the handlers that queue their replies.
	backlog atomic.Int64

	mu            sync.Mutex // guards the fields below
	out           queue
	cause         error // why the session ended; nil until then
	isOpen        bool
	stillAdmitted func() bool        // nil unless the key is that of a client
	remote        transport.Identity // zero for clients
	beat          time.Duration      // the longer one of both sides' heartbeat intervals
}

func (n *Node) newSession(link Link, endpoint string) *Session {
	s := &Session{node: n, link: link, endpoint: endpoint}
	s.in.maxPacket = n.setup.MaxPacket
	s.out.bundles, s.out.bodies, s.out.busy, s.out.part = &n.bundles, &n.bodies, true, partSize
	if !n.cfg.Key.IsZero() {
		s.out.part = sealedSize
	}
	s.Heard()
	return s
}

// End ends the session, unless it has ended already. It does not block.
func (s *Session) End(cause error) {
	s.mu.Lock()
	first := s.cause == nil
	if first {
		s.cause = cause
		s.out.discard()
		s.noteBacklogLocked()
	}
	s.mu.Unlock()
	if first {
		s.link.Close()
	}
}

// Closed ends the session with the given cause, unless it has ended already, and reports the end to the
// receiver of its packets. The engine calls it once, last.
func (s *Session) Closed(cause error) {
	s.End(cause)
	s.node.forget(s)
	if s.in.receiver != nil {
		s.in.receiver.Closed(s.Cause())
	}
}

// Cause returns why the session ended, or nil.
func (s *Session) Cause() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cause
}

// Remote returns the peer, and whether the session is open. The name is empty for a client.
func (s *Session) Remote() (id transport.Identity, open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.remote, s.isOpen && s.cause == nil
}

// Authenticate records the public key that the other end of an accepted connection has proved to have. It
// reports whether that key may connect.
func (s *Session) Authenticate(key []byte) bool {
	user := s.node.User(key)
	s.user = user
	if strings.HasPrefix(user, clientUser) {
		key = bytes.Clone(key)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stillAdmitted = func() bool { return s.node.User(key) == user }
	}
	return user != ""
}

// isRemovedClient reports whether the key of a client is no longer admitted.
func (s *Session) isRemovedClient() bool {
	s.mu.Lock()
	stillAdmitted := s.stillAdmitted
	s.mu.Unlock()
	return stillAdmitted != nil && !stillAdmitted()
}

// IsNode reports whether the key that Authenticate has accepted belongs to a peer.
func (s *Session) IsNode() bool { return strings.HasPrefix(s.user, nodeUser) }

// Heard notes that something has arrived.
func (s *Session) Heard() { s.heard.Store(int64(time.Since(s.node.started))) }

// Frame takes the first frame of a message. If more is set, a second one follows: Room returns the memory
// for it, and Second takes it. Further frames are dropped by the engine. The frame is valid during the call.
// All frames of a client go to Frame; see InMessage.
//
// After an error the engine ends the session. If the engine has accepted the connection, it sends
// Refusal first.
func (s *Session) Frame(frame []byte, more bool) error {
	if s.isFromClient(frame, more) {
		return s.clientFrame(frame, more)
	}

	if len(frame) == 0 {
		return errEmptyFrame
	}
	kind := frame[0]
	if kind >= ownFrames && more != hasBody(kind) {
		return fmt.Errorf("%w: kind %d with a wrong number of frames", errFrame, kind)
	}
	if s.in.receiver == nil {
		return s.open(frame)
	}
	switch {
	case kind == FrameBeat:
		return nil
	case kind == FrameAck:
		return s.acknowledged(frame)
	case kind == FrameRefusal && s.dialed != "":
		return refused(frame)
	}
	if err := s.take(frame, more); err != nil {
		return err
	}
	if s.weight = len(frame); !more {
		s.count(0)
	}
	return nil
}

// take processes the first frame of a message that counts in the window.
func (s *Session) take(frame []byte, more bool) error {
	switch frame[0] {
	case FramePing:
		return s.change((*queue).takePing)
	case FramePong:
		return s.change((*queue).takePong)
	}
	return s.in.first(frame, more)
}

// Room returns the memory for the second frame, of n bytes.
func (s *Session) Room(n int) ([]byte, error) { return s.in.room(n) }

// Second takes the second frame of a message.
func (s *Session) Second() {
	n := s.in.next
	s.in.second()
	s.count(n)
}

// count counts a message that has arrived, and acknowledges it now and then.
func (s *Session) count(second int) {
	s.received += uint64(s.weight + second)
	if s.received-s.acked >= window/4 {
		s.acked = s.received
		// An acknowledgement is never dropped, because the peer would stop sending without it.
		s.sendUrgent(Message{Frame: appendAck(make([]byte, Headroom, Headroom+9), s.received)}, math.MaxInt)
	}
}

func (s *Session) acknowledged(frame []byte) error {
	received, err := parseAck(frame)
	if err != nil {
		return err
	}
	return s.change(func(q *queue) error { return q.ack(received) })
}

// open processes the first message of a node.
func (s *Session) open(frame []byte) error {
	switch {
	case s.dialed != "":
		return s.welcomed(frame)
	case frame[0] == FrameHello:
		return s.greeted(frame)
	}
	return refuseNoHello()
}

// welcomed processes the first message on a connection that this node dialed.
func (s *Session) welcomed(frame []byte) error {
	if frame[0] == FrameRefusal {
		return refused(frame)
	}
	if frame[0] != FrameWelcome {
		return fmt.Errorf("%w: kind %d instead of a welcome", errFrame, frame[0])
	}
	g, err := ParseGreeting(frame)
	if err != nil {
		return err
	}
	if g.From.Name != s.dialed {
		return fmt.Errorf("%w: the node at this address is %s", transport.ErrUnreachable, g.From.Name)
	}
	return s.opened(g)
}

func refused(frame []byte) error {
	refusal, err := ParseRefusal(frame)
	if err != nil {
		return err
	}
	if refusal.Reason == RefusedUnlisted {
		return fmt.Errorf("%w: %w: %s", transport.ErrUnreachable, transport.ErrNotAdmitted, refusal.Text)
	}
	return fmt.Errorf("%w: refused by the peer: %s", transport.ErrUnreachable, refusal.Text)
}

// greeted processes the hello of a peer.
func (s *Session) greeted(frame []byte) error {
	g, err := ParseGreeting(frame)
	if err != nil {
		return refuse(RefusedVersion, "%v", err)
	}
	return s.opened(g)
}

// opened opens the session to the sender of g, which is zero for a client.
func (s *Session) opened(g Greeting) error {
	if err := s.node.register(s, g); err != nil {
		return err
	}

	remote := transport.Remote{Identity: g.From, Abilities: g.Abilities, Endpoint: s.endpoint, Dialed: s.dialed != ""}
	if name, ok := strings.CutPrefix(s.user, clientUser); ok {
		remote.Client = name
	}
	s.in.receiver = s.node.setup.OnOpen(s, remote)
	return nil
}

// setOpen marks the session as open to the sender of g, and queues the welcome for it. Both happen at once, so that
// no heartbeat precedes the welcome. It reports whether the engine must be woken.
func (s *Session) setOpen(g Greeting) (wake bool) {
	s.openedAt.Store(int64(time.Since(s.node.started)))

	s.mu.Lock()
	defer s.mu.Unlock()
	s.isOpen, s.remote, s.beat = true, g.From, max(g.Heartbeat, s.node.heartbeat)
	if g.From.Name != "" && s.dialed == "" {
		welcome := Greeting{From: s.node.setup.Self, Heartbeat: s.node.heartbeat, Abilities: s.node.setup.Abilities}
		s.out.urgent = append(s.out.urgent, Message{Frame: AppendWelcome(make([]byte, Headroom), welcome)})
	}
	return s.out.claim()
}

// pulse sends a heartbeat, or ends the session if nothing has arrived for too long. It allows for a
// scheduling delay on each hop (S22).
func (s *Session) pulse(paused, probe bool) {
	peer, open := s.Remote()
	silent := time.Since(s.node.started) - time.Duration(s.heard.Load())
	switch {
	case s.isRemovedClient():
		s.End(errClientRemoved)
		return
	case !open:
		if s.dialed != "" && silent > s.node.late.With(s.dialed).Allow(GreetTimeout, late.Handshake) {
			s.End(errSilent)
		}
		return
	case peer.Name == "":
		if s.hasStalled(paused) {
			s.End(errUnread)
		} else if probe {
			s.probe()
		}
		return
	case paused:
		s.Heard()
	case silent > s.silenceLimit() && silent > s.node.late.With(peer.Name).Allow(s.silenceLimit(), late.RoundTrip):
		s.End(errQuiet)
		return
	}
	s.sendHeartbeat()
}

func (s *Session) silenceLimit() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.beat * 5 / 2
}

var errQuiet = fmt.Errorf("%w: no heartbeat received", transport.ErrUnreachable)
