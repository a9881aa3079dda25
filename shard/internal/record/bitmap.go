package record

import "iter"

// Bitmap is a set of indexes of shards. Index i is bit i%8 of byte i/8. The zero value is empty.
type Bitmap []byte

// Has reports whether the set contains an index.
func (b Bitmap) Has(index int) bool { return index/8 < len(b) && b[index/8]&(1<<(index%8)) != 0 }

// With returns b with index added. It may modify b.
func (b Bitmap) With(index int) Bitmap {
	if missing := index/8 + 1 - len(b); missing > 0 {
		b = append(b, make(Bitmap, missing)...)
	}
	b[index/8] |= 1 << (index % 8)
	return b
}

// Union adds the indexes of other. It may modify b.
func (b Bitmap) Union(other Bitmap) Bitmap {
	b = append(b, make(Bitmap, max(len(other)-len(b), 0))...)
	for i, bits := range other {
		b[i] |= bits
	}
	return b
}

// Remove takes the indexes of other out of b, and reports whether any are left.
func (b Bitmap) Remove(other Bitmap) (left bool) {
	for i := range b {
		if i < len(other) {
			b[i] &^= other[i]
		}
		left = left || b[i] != 0
	}
	return left
}

// All returns the indexes in ascending order.
func (b Bitmap) All() iter.Seq[int] {
	return func(yield func(int) bool) {
		for index := range 8 * len(b) {
			if b.Has(index) && !yield(index) {
				return
			}
		}
	}
}
