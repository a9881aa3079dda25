package transport

// fifo is a queue in a ring. It keeps some memory when it is empty, since many are filled and emptied in short bursts.
type fifo[T any] struct {
	ring     []T
	first, n int
}

func (q *fifo[T]) len() int { return q.n }

func (q *fifo[T]) push(v T) {
	if q.n == len(q.ring) {
		larger := make([]T, max(8, 2*q.n))
		copy(larger[copy(larger, q.ring[q.first:]):], q.ring[:q.first])
		q.ring, q.first = larger, 0
	}
	q.ring[(q.first+q.n)%len(q.ring)] = v
	q.n++
}

func (q *fifo[T]) pop() (v T, ok bool) {
	if q.n == 0 {
		return v, false
	}
	var zero T
	v, q.ring[q.first] = q.ring[q.first], zero
	q.first = (q.first + 1) % len(q.ring)
	if q.n--; q.n == 0 && len(q.ring) > 4096 {
		q.ring, q.first = nil, 0
	}
	return v, true
}

// popLast removes the last element of a queue that is not empty.
func (q *fifo[T]) popLast() (v T) {
	q.n--
	last := &q.ring[(q.first+q.n)%len(q.ring)]
	v, *last = *last, v
	return v
}

// peek returns the first element of a queue that is not empty.
func (q *fifo[T]) peek() T { return q.ring[q.first] }
