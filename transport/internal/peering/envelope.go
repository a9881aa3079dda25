package peering

import (
	"encoding/binary"
	"fmt"

	"github.com/kith-go/kith/transport"
)

// A REQ socket puts an envelope before each message: an empty frame, and before that a request ID
// if it has the option ZMQ_REQ_CORRELATE. It accepts one answer, in the same envelope, and then
// sends again. So it gets one answer to each message, and nothing else that it could take for one.
//
// A DEALER may send the empty frame, too. It gets all messages, each after an empty frame.

// requestIDSize is the size of the frame with a request ID.
const requestIDSize = 4

// Envelope is what precedes the frames of a message to a client. The zero value is no envelope.
type Envelope struct {
	frames    uint8 // 0, 1 for the empty frame alone, or 2
	requestID [requestIDSize]byte
}

// Frames returns the frames of the envelope.
func (e Envelope) Frames() [][]byte {
	switch e.frames {
	case 0:
		return nil
	case 1:
		return [][]byte{{}}
	}
	id := e.requestID
	return [][]byte{id[:], {}}
}

// envelopeState says how much of an arriving message's envelope has been read.
type envelopeState uint8

const (
	outsideEnvelope envelopeState = iota
	afterRequestID
	afterDelimiter
)

// SetSocketType records the type of the other end's socket, before the first frame.
func (s *Session) SetSocketType(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isREQ = name == "REQ" && s.dialed == ""
}

// InEnvelope reports whether the last frame that Frame took belongs to an envelope. If so, the
// engine passes the next frame to Frame, too.
func (s *Session) InEnvelope() bool { return s.envelopeState != outsideEnvelope }

// Envelope returns the envelope for a message that the engine sends itself, such as a refusal.
func (s *Session) Envelope() Envelope {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.envelope
}

// unwrap takes a frame if it belongs to an envelope, and reports whether it does.
func (s *Session) unwrap(frame []byte, more bool) (bool, error) {
	isClient := s.in.plain || s.in.receiver == nil && s.dialed == ""
	switch {
	case !isClient || s.envelopeState == afterDelimiter:
		return false, nil

	case len(frame) == 0 && more:
		if s.envelopeState == outsideEnvelope {
			s.arriving = Envelope{}
		}
		s.arriving.frames++
		s.envelopeState = afterDelimiter
		s.mu.Lock()
		s.out.envelope, s.awaiting = s.arriving, false
		s.mu.Unlock()
		return true, nil

	case s.envelopeState == afterRequestID:
		return false, fmt.Errorf("%w: no empty frame after the request ID", errFrame)

	case s.isREQ && len(frame) == requestIDSize && more:
		s.arriving = Envelope{frames: 1, requestID: [requestIDSize]byte(frame)}
		s.envelopeState = afterRequestID
		return true, nil
	}
	return false, nil
}

// enveloped takes the frame that follows an envelope.
func (s *Session) enveloped(head []byte, more bool) error {
	s.envelopeState = outsideEnvelope
	if s.in.receiver == nil {
		if err := s.openClient(); err != nil {
			return err
		}
	}
	if !s.isREQ {
		if len(head) == 0 {
			return errEmptyFrame
		}
		return s.in.first(head, more)
	}

	s.mu.Lock()
	s.awaiting, s.awaitedID = true, packetID(head)
	s.mu.Unlock()

	if err := transport.CheckRequest(head); err != nil {
		s.in.skip(more)
		_ = s.Send(notARequest(packetID(head), err)) // fails if the session has ended or the client does not read
		return nil
	}
	return s.in.first(head, more)
}

// wantsLocked reports whether the other end can accept p now, and notes that it gets it. A REQ
// socket that has given up a request (ZMQ_REQ_RELAXED) would take its reply for that of the next one.
func (s *Session) wantsLocked(p transport.Packet) bool {
	if !s.isREQ || s.out.envelope.frames == 0 {
		return true
	}
	if !s.awaiting || packetID(p.Head) != s.awaitedID {
		return false
	}
	s.awaiting = false
	return true
}

// probe sends a heartbeat to a client, to find out whether it is still connected.
func (s *Session) probe() {
	s.mu.Lock()
	envelope, isREQ := s.out.envelope, s.isREQ
	s.mu.Unlock()

	if isREQ {
		if !s.node.cfg.ProbeREQ {
			return
		}
		// libzmq discards a message with an ID that is far from that of its current request.
		envelope.frames = 2
		binary.BigEndian.PutUint32(envelope.requestID[:], ^binary.BigEndian.Uint32(envelope.requestID[:]))
	}
	s.sendUrgent(Message{Envelope: envelope, Frame: newFrame(1, FrameBeat)}, maxUrgent)
}

// The parts of a head, as docs/reference/wire.md describes it, that answers to a REQ socket need.
const (
	idOffset        = 2
	kindError       = 3
	statusNoHandler = 3
)

// packetID returns the id in a head, or 0 if it is too short.
func packetID(head []byte) uint64 {
	if len(head) < idOffset+8 {
		return 0
	}
	return binary.BigEndian.Uint64(head[idOffset:])
}

// notARequest returns the error for a message of a REQ socket that would get no answer.
func notARequest(id uint64, cause error) transport.Packet {
	const code = "not-a-request"
	head := binary.BigEndian.AppendUint64([]byte{kindError, 0}, id)
	head = binary.BigEndian.AppendUint32(head, statusNoHandler)
	head = append(binary.BigEndian.AppendUint16(head, uint16(len(code))), code...)

	body := fmt.Appendf(nil, "%v; a REQ socket can only send requests as in docs/reference/wire.md, other messages need a DEALER", cause)
	return transport.Packet{Head: head, Body: body}
}
