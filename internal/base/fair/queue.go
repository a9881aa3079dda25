package fair

import (
	"cmp"
	"container/heap"
	"time"
)

// Queue keeps one busy lane from starving the others. It serves the same number of bytes from each
// lane that has waiting items (weighted fair queueing). The next item is the one that would be
// finished first if all lanes were served at once, so a small item in an idle lane passes the large
// items of other lanes. A lane keeps its order, unless GaveUp is called for it. The zero value is
// empty. It is not safe for concurrent use.
type Queue[K comparable, V any] struct {
	lanes map[K]*lane[K, V] // none is empty
	turns turns[K, V]
	// served is the number of bytes that a lane would have been served if it had always been busy.
	served     int64
	len, bytes int
}

// Item is an element of a Queue. Its fields must not change while it waits.
type Item[K comparable, V any] struct {
	// Value is not used by the queue.
	Value V
	// Lane names the share that the item counts against.
	Lane K
	// Size is in bytes.
	Size int
	// Arrived is when the item's caller began to wait.
	Arrived time.Time

	started      time.Time // zero until the item is taken
	in           *lane[K, V]
	older, newer *Item[K, V]
}

// Waits reports whether the item is in a queue.
func (it *Item[K, V]) Waits() bool { return it.in != nil }

type lane[K comparable, V any] struct {
	oldest, newest *Item[K, V]
	len, bytes     int
	served         int64 // starts at Queue.served
	order          Order
	cursor         *Item[K, V] // where the last search of firstAfter has ended, or nil
	index          int         // in turns
}

func (l *lane[K, V]) finish() int64 { return l.served + int64(l.oldest.Size) }

// firstAfter returns the oldest item that arrived after t, or else the newest.
func (l *lane[K, V]) firstAfter(t time.Time) *Item[K, V] {
	it := cmp.Or(l.cursor, l.newest)
	for it.older != nil && it.older.Arrived.After(t) {
		it = it.older
	}
	for it.newer != nil && !it.Arrived.After(t) {
		it = it.newer
	}

	l.cursor = it
	return it
}

// Len returns the number of items.
func (q *Queue[K, V]) Len() int { return q.len }

// Bytes returns the sum of the items' sizes.
func (q *Queue[K, V]) Bytes() int { return q.bytes }

// Push adds an item at the end of its lane.
func (q *Queue[K, V]) Push(it *Item[K, V]) {
	l := q.lanes[it.Lane]
	if l == nil {
		if q.lanes == nil {
			q.lanes = make(map[K]*lane[K, V])
		}
		l = &lane[K, V]{oldest: it, served: q.served}
		q.lanes[it.Lane] = l
		heap.Push(&q.turns, l)
	} else {
		it.older, l.newest.newer = l.newest, it
	}

	it.in, l.newest = l, it
	l.len, l.bytes = l.len+1, l.bytes+it.Size
	q.len, q.bytes = q.len+1, q.bytes+it.Size
}

// Next returns the item to serve next without removing it, or nil if the queue is empty.
func (q *Queue[K, V]) Next(now time.Time) *Item[K, V] {
	if q.len == 0 {
		return nil
	}

	l := q.turns[0]
	if cutoff, ok := l.order.cutoff(l.oldest.Arrived, now); ok {
		return l.firstAfter(cutoff)
	}
	return l.oldest
}

// Take removes the item that Next has returned, and charges its lane.
func (q *Queue[K, V]) Take(it *Item[K, V], now time.Time) {
	it.started = now
	start, finish := it.in.served, it.in.served+int64(it.Size)
	shared := q.served + int64(it.Size/len(q.turns)) + 1
	q.served, it.in.served = max(q.served, start, min(shared, finish)), finish
	q.Remove(it)
}

// Remove removes an item that waits, at no cost to its lane.
func (q *Queue[K, V]) Remove(it *Item[K, V]) {
	l := it.in
	if l.cursor == it {
		l.cursor = it.newer
	}
	if it.older == nil {
		l.oldest = it.newer
	} else {
		it.older.newer = it.newer
	}
	if it.newer == nil {
		l.newest = it.older
	} else {
		it.newer.older = it.older
	}

	it.in, it.older, it.newer = nil, nil, nil
	l.len, l.bytes = l.len-1, l.bytes-it.Size
	q.len, q.bytes = q.len-1, q.bytes-it.Size
	if l.len > 0 {
		heap.Fix(&q.turns, l.index)
		return
	}
	heap.Remove(&q.turns, l.index)
	delete(q.lanes, it.Lane)
}

// Answered notes that an item that was taken has been answered while its caller waited. See Order.
func (q *Queue[K, V]) Answered(it *Item[K, V], now time.Time) {
	if l := q.lanes[it.Lane]; l != nil {
		l.order.Answered(it.Arrived, it.started, now)
	}
}

// GaveUp notes that the caller of an item has left, before or after its turn. See Order.
func (q *Queue[K, V]) GaveUp(it *Item[K, V], now time.Time) {
	if l := q.lanes[it.Lane]; l != nil {
		l.order.GaveUp(it.Arrived, it.started, now)
	}
}

// Excess returns nil if the queue is within the limits. Otherwise it returns the item to refuse: the
// newest item of the largest lane. Lanes are compared by length if maxLen is exceeded, and otherwise
// by bytes.
func (q *Queue[K, V]) Excess(maxLen, maxBytes int) *Item[K, V] {
	if q.len == 0 || q.len <= maxLen && q.bytes <= maxBytes {
		return nil
	}

	most, byLen := q.turns[0], q.len > maxLen
	for _, l := range q.turns {
		if byLen && l.len > most.len || !byLen && l.bytes > most.bytes {
			most = l
		}
	}
	return most.newest
}

// Delay returns how long the oldest item has waited, 0 if there is none.
func (q *Queue[K, V]) Delay(now time.Time) (longest time.Duration) {
	for _, l := range q.turns {
		longest = max(longest, now.Sub(l.oldest.Arrived))
	}
	return longest
}

// turns is a heap of lanes.
type turns[K comparable, V any] []*lane[K, V]

func (t turns[K, V]) Len() int           { return len(t) }
func (t turns[K, V]) Less(i, j int) bool { return t[i].finish() < t[j].finish() }

func (t turns[K, V]) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].index, t[j].index = i, j
}

func (t *turns[K, V]) Push(added any) {
	l := added.(*lane[K, V])
	l.index, *t = len(*t), append(*t, l)
}

func (t *turns[K, V]) Pop() any {
	last := len(*t) - 1
	l := (*t)[last]
	(*t)[last], *t = nil, (*t)[:last]
	return l
}
