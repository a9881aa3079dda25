package peering

import "fmt"

// flush is a call of Session.Flush that waits.
type flush struct {
	done  chan struct{}
	ahead int // the bytes to send before the flush ends; only for clients
}

// Flush implements transport.ClassConn.
func (s *Session) Flush() <-chan struct{} {
	done := make(chan struct{})
	_ = s.change(func(q *queue) error { // after an error, the connection has ended
		q.flushes = append(q.flushes, flush{done, q.bytes.total()})
		if q.toClient {
			q.flushed(0)
		} else {
			q.bulk = append(q.bulk, Message{Frame: newFrame(1, FramePing)})
		}
		return nil
	})
	return done
}

// flushed notes that n bytes of packets were sent, and ends the flushes that are complete. It is
// for clients, which answer no pings.
func (q *queue) flushed(n int) {
	for i := range q.flushes {
		q.flushes[i].ahead -= n
	}
	for len(q.flushes) > 0 && q.flushes[0].ahead <= 0 {
		q.endFlush()
	}
}

func (q *queue) endFlush() {
	close(q.flushes[0].done)
	q.flushes = q.flushes[1:]
}

// takePing answers a ping. It queues the pong behind the waiting packets.
func (q *queue) takePing() error {
	q.waiting = append(q.waiting, Message{Frame: newFrame(1, FramePong)})
	return nil
}

// takePong ends the oldest flush.
func (q *queue) takePong() error {
	if len(q.flushes) == 0 {
		return fmt.Errorf("%w: a pong without a ping", errFrame)
	}
	q.endFlush()
	return nil
}
