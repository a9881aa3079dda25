package live

import "github.com/kith-go/kith/internal/wakeup"

// caughtUp is the value of cursor.next while the ring has no unread entry with the cursor's topics.
// So a quiet stream costs nothing while other topics are busy, and does not fall out of the ring.
const caughtUp = -1

// cursor is the position of one stream in a ring. A stream has no queue: if its browser is slow,
// its cursor stays behind.
type cursor struct {
	ring   *ring
	topics []string      // sorted, without duplicates
	wake   chan struct{} // gets a signal when there are entries to read
	end    func()        // ends the stream; does not block
	next   int64         // the number of the first unread entry; guarded by ring.mu
}

// attach adds the cursor to its ring, and returns its position. That is after if the ring has this
// position, and otherwise the head. It reports false if the ring is closed.
func (c *cursor) attach(after position) (position, bool) {
	r := c.ring
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.closed {
		return position{}, false
	}
	for _, topic := range c.topics {
		if r.cursors[topic] == nil {
			r.cursors[topic] = make(map[*cursor]struct{})
		}
		r.cursors[topic][c] = struct{}{}
	}

	next, found := r.numberAfter(after)
	if !found {
		c.next = caughtUp
		return r.head, true
	}
	c.next = next
	wakeup.Signal(c.wake)
	return after, true
}

// detach removes the cursor from its ring.
func (c *cursor) detach() {
	r := c.ring
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, topic := range c.topics {
		delete(r.cursors[topic], c)
		if len(r.cursors[topic]) == 0 {
			delete(r.cursors, topic)
		}
	}
}

// read fills the capacity of batch with the next entries that have the cursor's topics. It also
// returns the position that the cursor has reached. It reports false if the ring has dropped an
// entry that the cursor had not read.
func (c *cursor) read(batch []*entry) (_ []*entry, reached position, ok bool) {
	r := c.ring
	r.mu.Lock()
	entries, first, head, next := r.entries, r.first, r.head, c.next
	c.next = caughtUp // from now on, add notes the first new entry
	r.mu.Unlock()

	if next == caughtUp {
		return batch, head, true
	}
	if next < first {
		return batch, position{}, false
	}

	for _, e := range entries[next-first:] {
		if len(batch) == cap(batch) {
			c.continueAt(next)
			return batch, batch[len(batch)-1].position, true
		}
		if e.matches(c.topics) {
			batch = append(batch, e)
		}
		next++
	}
	return batch, head, true
}

// continueAt makes the next read begin at an entry that the last one had no room for.
func (c *cursor) continueAt(next int64) {
	c.ring.mu.Lock()
	c.next = next
	c.ring.mu.Unlock()

	wakeup.Signal(c.wake)
}
