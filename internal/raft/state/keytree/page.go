package keytree

import "strings"

const (
	// pageKeys is chosen so that a page with the state machine's values fills an allocation of 2
	// KiB.
	pageKeys = 30
	// A page with fewer than minKeys after a deletion gets keys from its neighbor.
	minKeys = pageKeys * 2 / 5
	// A page with at most roomyKeys takes keys from a neighbor that would otherwise split.
	roomyKeys = pageKeys * 4 / 5
)

// page contains keys in order, with a value for each. Unused values are zero, so that they keep
// nothing in memory.
type page[V Value] struct {
	epoch  uint64 // the tree's epoch when it created the page
	count  int
	expiry uint64 // the earliest expiry of its values

	// names contains the keys in any order, including some removed keys. It is only appended to or
	// replaced, so readers can keep parts of it.
	names string
	spans [pageKeys]span
	// buffer is names with room for more. It is empty while names belongs to another page.
	buffer strings.Builder

	values [pageKeys]V
}

// span is the position of a key in the names of its page.
type span struct{ start, end uint32 }

func (p *page[V]) len() int { return p.count }

func (p *page[V]) key(i int) string { return p.names[p.spans[i].start:p.spans[i].end] }

// search returns the position that key has, or would have.
func (p *page[V]) search(key string) (i int, found bool) {
	for end := p.count; i < end; {
		middle := (i + end) >> 1
		switch order := strings.Compare(p.key(middle), key); {
		case order < 0:
			i = middle + 1
		case order > 0:
			end = middle
		default:
			return middle, true
		}
	}
	return i, false
}

// insert adds a key at position i. The page must not be full.
func (p *page[V]) insert(i int, key string, value V) {
	p.open(i, 1, len(key))
	p.set(i, key, value)
}

// open makes a gap at position i for n keys that have size bytes together. Use set to fill it.
func (p *page[V]) open(i, n, size int) {
	if p.buffer.Cap()-p.buffer.Len() <= size {
		p.repack(n, size)
	}
	copy(p.spans[i+n:], p.spans[i:p.count])
	copy(p.values[i+n:], p.values[i:p.count])
	p.count += n
}

func (p *page[V]) set(i int, key string, value V) {
	p.spans[i], p.values[i] = p.appendName(key), value
	p.names = p.buffer.String()
}

func (p *page[V]) appendName(key string) span {
	start := p.buffer.Len()
	p.buffer.WriteString(key)
	return span{uint32(start), uint32(p.buffer.Len())}
}

// remove removes the keys from position i up to end.
func (p *page[V]) remove(i, end int) {
	copy(p.spans[i:], p.spans[end:p.count])
	left := i + copy(p.values[i:], p.values[end:p.count])
	clear(p.values[left:p.count])
	p.count = left

	if len(p.names) > 4*p.nameBytes(0, p.count) {
		p.repack(0, 0)
	}
}

// nameBytes returns the size of the keys from position i up to end.
func (p *page[V]) nameBytes(i, end int) (size int) {
	for _, s := range p.spans[i:end] {
		size += int(s.end - s.start)
	}
	return size
}

// repack replaces names by a string without the removed keys. If n keys with size bytes are about to
// be added, it leaves room for a little more than a full page of keys of the average length.
func (p *page[V]) repack(n, size int) {
	size += p.nameBytes(0, p.count)
	if n > 0 {
		size = size * (pageKeys + 2) / (p.count + n)
	}

	p.buffer.Reset()
	p.buffer.Grow(size)
	for i := range p.count {
		p.spans[i] = p.appendName(p.key(i))
	}
	p.names = p.buffer.String()
}

// move moves the keys from position i up to end to a position in another page.
func (p *page[V]) move(i, end int, to *page[V], at int) {
	to.open(at, end-i, p.nameBytes(i, end))
	for j := i; j < end; j++ {
		to.set(at+j-i, p.key(j), p.values[j])
		to.expiry = earlier(to.expiry, p.values[j].Expiry())
	}
	p.remove(i, end)
	p.postponeExpiry()
}

func (p *page[V]) mutable(epoch uint64) node {
	if p.epoch == epoch {
		return p
	}
	copied := new(*p)
	copied.epoch = epoch
	copied.buffer.Reset()
	return copied
}

func (p *page[V]) split(keep int) node {
	next := &page[V]{epoch: p.epoch}
	p.move(keep, p.count, next, 0)
	return next
}

func (p *page[V]) shareWith(next node, keep int) {
	switch next := next.(*page[V]); {
	case keep < p.count:
		p.move(keep, p.count, next, 0)
	case keep > p.count:
		next.move(0, keep-p.count, p, p.count)
	}
}
