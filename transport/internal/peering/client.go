package peering

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/transport"
)

const (
	// maxFrames is how many frames of a client's message are kept. Further ones are dropped.
	maxFrames = 64
	// maxMessage limits the bytes of all frames of a client's message.
	maxMessage = 2 * MaxFrame
	// entryOverhead is about the memory of a request or a waiting message, beside its frames.
	entryOverhead = 192
	// ownID is a bit that is set in the IDs that a session gives to requests.
	ownID = 1 << 63
)

// client is the state of a session whose other end is not a node.
//
// Many programs can share the connection of a broker. Their IDs collide, and each answer needs the
// envelope of its request. So the session gives requests IDs of its own, and remembers each
// request's original ID and envelope.
type client struct {
	isREQ, isSUB bool // set before the first frame

	// The receiving goroutine owns these fields, and reuses their memory.
	frames [][]byte // the frames of the message that is arriving
	size   int      // the size of those frames, in bytes
	head   []byte
	resume <-chan struct{} // see Pause

	// Session.mu guards the rest.
	lastID   uint64
	requests map[uint64]request // the unanswered requests, by the session's ID
	ids      map[request]uint64 // the reverse, for binary requests
	held     int                // the memory that unanswered requests use, in bytes
	envelope Envelope           // the envelope for messages that answer no entry of requests
	binary   bool               // the client has sent a binary message without a broker
	quiet    bool               // the client has sent another kind of message, so it expects no heartbeats
	wrote    time.Time          // see hasStalled
}

// request says where an answer goes, and in which form.
type request struct {
	envelope Envelope
	id       uint64 // the ID that the client chose; 0 for a plain request
	plain    bool
}

func (r request) memory() int { return len(r.envelope) + entryOverhead }

// SetSocketType records the type of the other end's socket, before the first frame.
func (s *Session) SetSocketType(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.client.isREQ, s.client.isSUB = name == "REQ", IsSubscriber(name)
}

// IsSubscriber reports whether a socket of this type connects to a PUB socket.
func IsSubscriber(socketType string) bool { return socketType == "SUB" || socketType == "XSUB" }

// InMessage reports whether a message of a client is incomplete. The engine then passes the next frame
// to Frame, too.
func (s *Session) InMessage() bool { return len(s.client.frames) > 0 }

// isFromClient reports whether a frame belongs to a client. A node begins with a hello in one frame.
func (s *Session) isFromClient(frame []byte, more bool) bool {
	if s.in.receiver != nil || s.dialed != "" {
		return s.out.toClient // only this goroutine writes it
	}
	return more || s.InMessage() || s.client.isSUB || !isNodeFrame(frame)
}

func isNodeFrame(frame []byte) bool { return !isPlain(frame) && frame[0] >= ownFrames }

// clientFrame collects the frames of a message, and processes it after the last one.
func (s *Session) clientFrame(frame []byte, more bool) error {
	c := &s.client
	if c.size += len(frame); c.size > maxMessage {
		return fmt.Errorf("%w: message of at least %d bytes", transport.ErrTooLarge, c.size)
	}
	if n := len(c.frames); n < maxFrames {
		c.frames = slices.Grow(c.frames, 1)[:n+1]
		c.frames[n] = append(c.frames[n][:0], frame...)
	}
	if more {
		return nil
	}

	if err := s.clientMessage(c.frames); err != nil {
		return err
	}
	for i, frame := range c.frames {
		if cap(frame) > transport.MaxSubject {
			c.frames[i] = nil
		}
	}
	c.frames, c.size = c.frames[:0], 0
	return nil
}

// clientMessage processes a whole message.
func (s *Session) clientMessage(frames [][]byte) error {
	if first := frames[0]; s.client.isSUB {
		if len(first) == 0 || first[0] > 1 {
			return nil
		}
		return s.Subscribe(first[1:], first[0] == 0) // the form of ZMTP 3.0
	}

	e, frames, ok := cutEnvelope(frames)
	switch {
	case !ok:
		return fmt.Errorf("%w: the envelope exceeds %d bytes", errFrame, maxEnvelope)
	case e == "" && len(frames[0]) == 0: // the socket has the option ZMQ_PROBE_ROUTER
		return s.openClient()
	case e == "" && len(frames) == 1 && frames[0][0] == FrameHello && strings.HasPrefix(s.user, clientUser):
		return refuse(RefusedIdentity, "the key is that of a client")
	case e == "" && s.in.receiver == nil && isNodeFrame(frames[0]):
		return refuseNoHello()
	}

	if err := s.openClient(); err != nil {
		return err
	}
	if isPlain(frames[0]) {
		return s.plainRequest(e, frames)
	}
	return s.binaryMessage(e, frames[0], takeBody(frames))
}

// Established opens the session at once if its key is that of a client, so that the client counts as
// connected before its first message. Only the receiving goroutine may call it.
func (s *Session) Established() error {
	if !strings.HasPrefix(s.user, clientUser) {
		return nil
	}
	return s.openClient()
}

// openClient opens the session to a client, unless it is open.
func (s *Session) openClient() error {
	if s.in.receiver != nil {
		return nil
	}
	if !s.node.isClient(s.user) {
		return refuse(RefusedIdentity, "the key does not belong to a client")
	}

	s.mu.Lock()
	s.out.toClient = true
	s.mu.Unlock()
	return s.opened(Greeting{})
}

// takeBody returns the second frame, if there is one, and keeps the session from reusing its memory.
func takeBody(frames [][]byte) (body []byte) {
	if len(frames) > 1 {
		body, frames[1] = frames[1], nil
	}
	return body
}

// checkBody returns an error if a body exceeds transport.Limits.Message.
func (s *Session) checkBody(body []byte) error {
	if limit := s.in.maxPacket - transport.MaxHead; len(body) > limit {
		return fmt.Errorf("%w: body of %d bytes, the limit is %d", transport.ErrTooLarge, len(body), limit)
	}
	return nil
}

// binaryMessage passes a message with a binary head to the receiver.
func (s *Session) binaryMessage(e Envelope, head, body []byte) error {
	if err := s.checkBody(body); err != nil {
		return err
	}

	c, kind, r := &s.client, head[0], request{envelope: e, id: packetID(head)}
	fromREQ := c.isREQ && e != ""
	hasAddress := !fromREQ && len(e) > len(delimiter)

	s.mu.Lock()
	if hasAddress {
		c.quiet = true
	} else {
		c.binary, c.envelope = true, cmp.Or(e, c.envelope)
	}
	own, tracked := c.ids[r]
	unread := s.checkUnreadLocked()
	s.mu.Unlock()

	switch {
	case unread != nil:
		return unread
	case fromREQ, hasAddress && kind != kindSend && kind != kindCancel, kind == kindRequest && r.id&ownID != 0:
		if err := transport.CheckRequest(head); err != nil {
			head = appendHead(nil, kindError, statusNoHandler, []byte("not-a-request"))
			setPacketID(head, r.id)
			return s.reject(r, head, fmt.Errorf("%w; see docs/reference/wire.md for what a REQ socket or a broker can send", err))
		}
		if tracked && !fromREQ {
			return nil // no request runs twice
		}
		return s.track(r, head, body)

	case kind >= ownFrames || len(head) > transport.MaxHead:
		return fmt.Errorf("%w: kind %d with a head of %d bytes", errFrame, kind, len(head))
	case kind == kindCancel && tracked:
		setPacketID(head, own)
	case kind == kindCancel && (hasAddress || r.id&ownID != 0):
		return nil // the ID may belong to another request
	}
	s.in.receiver.Receive(head, body)
	return nil
}

// beginLocked notes the arrival of a request. It fails if the client reads too few answers.
func (s *Session) beginLocked(r request) error {
	c := &s.client
	c.quiet = c.quiet || r.plain
	if c.isREQ { // the socket has given up its previous request (ZMQ_REQ_RELAXED), and must not get that answer
		clear(c.requests)
		clear(c.ids)
		c.held = 0
	}
	return s.checkUnreadLocked()
}

// track passes a request to the receiver under an ID of the session.
func (s *Session) track(r request, head, body []byte) error {
	c := &s.client

	s.mu.Lock()
	if c.requests == nil {
		c.requests, c.ids = map[uint64]request{}, map[request]uint64{}
	}
	err := s.beginLocked(r)
	c.lastID++
	id := c.lastID | ownID
	c.requests[id] = r
	c.held += r.memory()
	if !r.plain {
		c.ids[r] = id
	}
	s.mu.Unlock()

	if err == nil {
		setPacketID(head, id)
		s.in.receiver.Receive(head, body)
	}
	return err
}

// reject answers a request that the receiver does not get.
func (s *Session) reject(r request, first []byte, cause error) error {
	p := transport.Packet{Head: first, Body: []byte(cause.Error())}
	return s.change(func(q *queue) error {
		err := s.beginLocked(r)
		q.addForClient(transport.Ordinary, r.envelope, p, nil)
		return err
	})
}

// isAnswer reports whether a packet for a client answers a request with an ID of the session.
func isAnswer(p transport.Packet) bool {
	return packetID(p.Head)&ownID != 0 && isReplyOrError(p)
}

func isReplyOrError(p transport.Packet) bool { return p.Head[0] == kindReply || p.Head[0] == kindError }

// sendLocked queues a packet in the form that the client expects. It drops the answer to a request
// that a REQ socket has given up.
func (c *client) sendLocked(q *queue, class transport.Class, p transport.Packet, copied *[]byte) {
	r, id := request{envelope: c.envelope, plain: c.isSUB}, packetID(p.Head)

	if isAnswer(p) {
		var awaited bool
		if r, awaited = c.requests[id]; !awaited {
			return
		}
		delete(c.requests, id)
		delete(c.ids, r)
		c.held -= r.memory()
	}

	if r.plain {
		p.Head = subjectOf(p.Head) // the status or the topic
	}
	if first := q.addForClient(class, r.envelope, p, copied); r.id != 0 {
		setPacketID(first, r.id)
	}
}

// probe sends a heartbeat to a client that expects them, to find out whether it is still connected.
func (s *Session) probe() {
	c := &s.client
	s.mu.Lock()
	envelope, isREQ, expected := c.envelope, c.isREQ, c.binary && !c.quiet
	s.mu.Unlock()

	if isREQ {
		envelope, expected = envelope.foreign(), expected && s.node.cfg.ProbeREQ
	}
	if expected {
		s.sendUrgent(Message{Envelope: envelope, Frame: newFrame(1, FrameBeat)}, maxUrgent)
	}
}

// IsIdleClient reports whether the session can end without a loss for its client. It is
// for engines that detect the end of an accepted connection only by sending.
func (s *Session) IsIdleClient() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := &s.client
	maySubscribe := c.binary && !c.isREQ
	return s.out.toClient && !maySubscribe && len(c.requests) == 0 && s.out.bytes.total() == 0
}

// Refusal returns the message that tells the other end why err ends the connection. It returns false
// if err is not about something that the other end has sent, or if that end cannot read a refusal.
// Only the receiving goroutine may call it.
func (s *Session) Refusal(err error) (m Message, ok bool) {
	refusal := Refusal(err)
	if refusal == nil || s.client.isSUB {
		return m, false
	}

	m.Frame = append(make([]byte, Headroom), refusal...)
	if !s.InMessage() {
		return m, true
	}

	e, rest, _ := cutEnvelope(s.client.frames)
	if m.Envelope = e; len(rest[0]) > 0 && isPlain(rest[0]) {
		status := statusInvalid
		if errors.Is(err, transport.ErrTooLarge) {
			status = statusTooLarge
		}
		m.Frame, m.Body, m.Two = append(m.Frame[:Headroom], status...), refusal[2:], true
	}
	return m, true
}
