package transport

// fifo is a queue in a ring buffer. It keeps some memory when it is empty, because many queues are
// filled and emptied in short bursts.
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

// at returns the element with index i.
func (q *fifo[T]) at(i int) T { return q.ring[(q.first+i)%len(q.ring)] }

// removeAt removes and returns the element with index i.
func (q *fifo[T]) removeAt(i int) T {
	v, position := q.at(i), q.first+i
	if position < len(q.ring) {
		copy(q.ring[q.first+1:], q.ring[q.first:position])
		q.pop()
		return v
	}

	wrapped := q.ring[position-len(q.ring) : q.first+q.n-len(q.ring)]
	clear(wrapped[copy(wrapped, wrapped[1:]):])
	q.n--
	return v
}

// peek returns the first element of a queue that is not empty.
func (q *fifo[T]) peek() T { return q.ring[q.first] }
