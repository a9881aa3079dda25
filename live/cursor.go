package live

import (
	"cmp"
	"slices"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// caughtUp is the value of subscription.next while the ring has no unread entry with the topic. So a
// quiet stream costs nothing while other topics are busy, and does not fall out of the ring.
const caughtUp = -1

// subscription is the position of a cursor in one of its topics.
type subscription struct {
	cursor *cursor
	topic  string
	next   int64 // the number of the first unread entry with the topic; guarded by ring.mu
}

// cursor is the position of one stream in a ring. A stream has no queue: if its browser is slow,
// its cursor stays behind. It reads only the entries that have its topics.
type cursor struct {
	ring   *ring
	topics []string      // sorted, without duplicates
	wake   chan struct{} // gets a signal when there are entries to read
	end    func()        // ends the stream; does not block

	subscriptions []subscription  // one for each topic
	behind        []*subscription // the subscriptions that are not caught up, sorted by next; guarded by ring.mu
}

// attach adds the cursor to its ring, and returns its position. The cursor starts at the position
// after if the ring covers that position, and otherwise at the ring's head. attach reports false if
// the ring is closed.
func (c *cursor) attach(after position) (position, bool) {
	c.subscriptions = make([]subscription, len(c.topics))

	r := c.ring
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.closed {
		return position{}, false
	}
	next, found := r.numberAfter(after)
	if !found {
		next, after = r.nextNumber(), r.head
	}

	for i, topic := range c.topics {
		s := &c.subscriptions[i]
		s.cursor, s.topic = c, topic
		if r.subscriptions[topic] == nil {
			r.subscriptions[topic] = make(map[*subscription]struct{})
		}
		r.subscriptions[topic][s] = struct{}{}
		c.seek(s, next)
	}

	if found {
		wakeup.Signal(c.wake)
	}
	return after, true
}

// detach removes the cursor from its ring.
func (c *cursor) detach() {
	r := c.ring
	r.mu.Lock()
	defer r.mu.Unlock()

	for i, topic := range c.topics {
		delete(r.subscriptions[topic], &c.subscriptions[i])
		if len(r.subscriptions[topic]) == 0 {
			delete(r.subscriptions, topic)
		}
	}
}

// seek moves s to the first entry of its topic that has at least this number. s must not be in
// c.behind. The caller must hold the ring's mutex.
func (c *cursor) seek(s *subscription, number int64) {
	numbers := c.ring.numbers[s.topic]
	if len(numbers) == 0 || numbers[len(numbers)-1] < number {
		s.next = caughtUp
		return
	}

	i, _ := slices.BinarySearch(numbers, number)
	s.next = numbers[i]
	at, _ := slices.BinarySearchFunc(c.behind, s, func(a, b *subscription) int { return cmp.Compare(a.next, b.next) })
	c.behind = slices.Insert(c.behind, at, s)
}

// read appends the next entries with the cursor's topics to batch, up to its capacity. batch must be
// empty. It also returns the position that the cursor has reached. It reports false if the ring has
// dropped an entry that the cursor had not read.
func (c *cursor) read(batch []*entry) (_ []*entry, reached position, ok bool) {
	r := c.ring
	r.mu.Lock()
	defer r.mu.Unlock()

	for len(c.behind) > 0 {
		number := c.behind[0].next
		if number < r.first {
			return batch, position{}, false
		}
		if len(batch) == cap(batch) {
			wakeup.Signal(c.wake)
			return batch, batch[len(batch)-1].position, true
		}

		batch = append(batch, r.entries[number-r.first])
		for len(c.behind) > 0 && c.behind[0].next == number { // the entry can have several of the topics
			s := c.behind[0]
			c.behind = slices.Delete(c.behind, 0, 1)
			c.seek(s, number+1)
		}
	}
	return batch, r.head, true
}
