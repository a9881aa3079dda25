package peering

import (
	"fmt"

	"github.com/kith-go/kith/transport"
)

var _ transport.ClassConn = (*Session)(nil)

// Send implements transport.Conn.
func (s *Session) Send(packets ...transport.Packet) error {
	return s.send(transport.Ordinary, nil, packets...)
}

// SendClass implements transport.ClassConn.
func (s *Session) SendClass(class transport.Class, p transport.Packet) error {
	if class != transport.Ordinary || len(p.Body) < LargeBody {
		return s.send(class, nil, p)
	}

	if !s.mustQueue(p) && s.isFull(s.ClassBacklog(class), p.Size()) && p.Size() <= s.node.setup.MaxPacket {
		return transport.ErrFull // without the cost of a copy
	}
	copied := s.node.bodies.copy(p.Body)
	return s.send(class, copied, transport.Packet{Head: p.Head, Body: *copied})
}

func (s *Session) isFull(backlog, size int) bool {
	return backlog > 0 && backlog+size > s.node.setup.MaxBacklog
}

// mustQueue reports whether a packet answers a client. The messenger limits such packets before their
// requests start, so that no handler waits for room.
func (s *Session) mustQueue(p transport.Packet) bool { return s.out.toClient && isReplyOrError(p) }

// send queues packets. If copied is not nil, there is only one packet, and copied holds its body.
func (s *Session) send(class transport.Class, copied *[]byte, packets ...transport.Packet) error {
	size, limit := 0, s.node.setup.MaxPacket
	for _, p := range packets {
		if p.Size() > limit {
			return fmt.Errorf("%w: packet of %d bytes, the limit is %d", transport.ErrTooLarge, p.Size(), limit)
		}
		size += p.Size()
	}

	return s.change(func(q *queue) error {
		if s.isFull(q.bytes[class], size) && (len(packets) != 1 || !s.mustQueue(packets[0])) {
			return transport.ErrFull
		}
		for _, p := range packets {
			if q.toClient {
				s.client.sendLocked(q, class, p, copied)
			} else {
				q.add(class, p, copied)
			}
		}
		q.senders++
		return nil
	})
}

// change calls f while mu is held, and wakes the engine if there is something new to send. It returns
// the error of f, or ErrUnreachable if the session has ended.
func (s *Session) change(f func(*queue) error) error {
	err := transport.ErrUnreachable
	s.mu.Lock()
	if s.cause == nil {
		err = f(&s.out)
		s.noteBacklogLocked()
	}
	wake := err == nil && s.out.claim()
	s.mu.Unlock()

	if wake {
		s.link.Wake()
	}
	return err
}

// Backlog implements transport.Conn.
func (s *Session) Backlog() int { return int(s.backlog.Load()) }

func (s *Session) noteBacklogLocked() { s.backlog.Store(int64(s.out.bytes.total())) }

// ClassBacklog implements transport.ClassConn.
func (s *Session) ClassBacklog(class transport.Class) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.bytes[class]
}

// sendHeartbeat sends a heartbeat, unless many urgent messages wait already.
func (s *Session) sendHeartbeat() { s.sendUrgent(Message{Frame: newFrame(1, FrameBeat)}, maxUrgent) }

// SendCommand sends a command of the engine's protocol, which Next returns as a Message. If many urgent
// messages wait already, it is dropped.
func (s *Session) SendCommand(command []byte) {
	s.sendUrgent(Message{Frame: append(make([]byte, Headroom), command...), Command: true}, maxUrgent)
}

// sendUrgent sends a message ahead of all packets. It drops the message if the number of waiting
// urgent messages has reached limit.
func (s *Session) sendUrgent(m Message, limit int) {
	_ = s.change(func(q *queue) error { // after an error, the connection has ended
		if len(q.urgent) < limit {
			q.urgent = append(q.urgent, m)
		}
		return nil
	})
}

// Next returns messages to send, up to about 1 MiB. It returns none if nothing can be sent until the
// next Wake.
func (s *Session) Next() []Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause != nil {
		return nil
	}
	return s.out.next()
}

// ConcurrentSenders reports whether several goroutines are likely to send at the same time.
func (s *Session) ConcurrentSenders() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.out.concurrent > 0
}

// Done releases the messages that Next has returned, after the engine has sent them.
func (s *Session) Done(batch []Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause == nil {
		s.out.done(batch)
		s.noteBacklogLocked()
	}
}
