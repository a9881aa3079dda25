package transport

import "time"

// scheduler decides which calls of a handler run, wait or are refused. It is not safe for concurrent
// use.
//
// Calls are divided into lanes, and keep their order within a lane; see [scheduler.take] for callers
// that give up. With several lanes, no lane can take all handlers or the whole queue; see
// [scheduler.hasRoom].
type scheduler struct {
	concurrency, queue int
	running, waiting   int  // calls of all lanes
	inOrder            bool // even if callers give up

	lanes []lane
	turns fifo[*lane] // the lanes in which calls wait
}

// laneShare limits each lane: it may use up to laneShare times the free capacity. See hasRoom.
const laneShare = 3

// hasRoom reports whether a lane may take one more unit of a capacity: the handler's concurrency or
// its queue. The argument own is the number of units that the lane uses, and free is the number of
// unused units. The last unit is reserved for a lane that uses none.
//
// So one busy lane gets about three quarters of the capacity. With more busy lanes, the free capacity
// shrinks, but some always remains. Network switches share buffers among their ports by the same rule,
// which is known as dynamic thresholds.
func (s *scheduler) hasRoom(own, free int) bool {
	return free > 0 && (own == 0 || len(s.lanes) == 1 || own < laneShare*(free-1))
}

func (s *scheduler) mayRun(l *lane) bool { return s.hasRoom(l.running, s.concurrency-s.running) }

func (s *scheduler) mayWait(l *lane) bool { return s.hasRoom(l.waiting.len(), s.queue-s.waiting) }

// begin reports whether a new call runs at once. If so, the caller must call finish.
func (s *scheduler) begin(c *call) bool {
	if c.lane.waiting.len() > 0 || !s.mayRun(c.lane) {
		return false
	}

	s.running++
	c.lane.running++
	return true
}

// enqueue queues a call. It returns false if there is no room.
func (s *scheduler) enqueue(c *call) bool {
	if !s.mayWait(c.lane) {
		return false
	}

	if c.lane.waiting.len() == 0 {
		s.turns.push(c.lane)
	}
	c.lane.push(c)
	s.waiting++
	return true
}

// finish releases the capacity of a call that has run.
func (s *scheduler) finish(c *call) {
	s.running--
	c.lane.running--
	if c.wait != nil {
		c.lane.learn(c)
	}
}

// take removes and returns the next call of a lane. A handler that runs one call at a time may skip
// calls, but never reorders them, because programs rely on that order.
func (s *scheduler) take(l *lane) *call {
	switch now := time.Now(); {
	case s.inOrder:
		return l.takeAt(0, now)
	case s.concurrency == 1:
		return l.takeForward(now)
	default:
		return l.takeAt(l.next(now), now)
	}
}

// next returns a waiting call that may run now, nil if there is none. The lanes take turns.
func (s *scheduler) next() *call {
	if s.running >= s.concurrency {
		return nil
	}

	// The loop skips only lanes with running calls, so it skips at most s.concurrency lanes.
	for range s.turns.len() {
		l, _ := s.turns.pop()
		if !s.mayRun(l) {
			s.turns.push(l)
			continue
		}

		c := s.take(l)
		if l.waiting.len() > 0 {
			s.turns.push(l)
		}
		s.waiting--
		s.running++
		l.running++
		return c
	}
	return nil
}

// remove takes the waiting calls that match out of their lanes, and returns them.
func (s *scheduler) remove(match func(*call) bool) (removed []*call) {
	for range s.turns.len() {
		l, _ := s.turns.pop()
		removed = append(removed, l.remove(match)...)
		if l.waiting.len() > 0 {
			s.turns.push(l)
		}
	}

	s.waiting -= len(removed)
	return removed
}
