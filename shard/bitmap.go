package shard

import "iter"

// bitmap is a set of indexes of shards. Index i is bit i%8 of byte i/8. The zero value is empty.
type bitmap []byte

func (b bitmap) has(index int) bool { return index/8 < len(b) && b[index/8]&(1<<(index%8)) != 0 }

// with adds an index. It may modify b.
func (b bitmap) with(index int) bitmap {
	if missing := index/8 + 1 - len(b); missing > 0 {
		b = append(b, make(bitmap, missing)...)
	}
	b[index/8] |= 1 << (index % 8)
	return b
}

// union adds the indexes of other. It may modify b.
func (b bitmap) union(other bitmap) bitmap {
	b = append(b, make(bitmap, max(len(other)-len(b), 0))...)
	for i, bits := range other {
		b[i] |= bits
	}
	return b
}

// remove takes the indexes of other out of b, and reports whether any are left.
func (b bitmap) remove(other bitmap) (left bool) {
	for i := range b {
		if i < len(other) {
			b[i] &^= other[i]
		}
		left = left || b[i] != 0
	}
	return left
}

// all returns the indexes in ascending order.
func (b bitmap) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for index := range 8 * len(b) {
			if b.has(index) && !yield(index) {
				return
			}
		}
	}
}
