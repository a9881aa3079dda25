package journal

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// blockBytes is the size of the blocks by which equal text is found.
const blockBytes = 32

// match is text that the old and the next JSON share, with its offset in each.
type match struct{ old, next, length int }

// skip returns m without its first n bytes.
func (m match) skip(n int) match { return match{m.old + n, m.next + n, m.length - n} }

// findMatches returns text that old and next share. The matches ascend in both, and do not overlap.
// The first match is at the start of next, and may be empty.
//
// JSON repeats itself, so the nearest equal text often belongs to a neighboring entry. Following it
// would put every later entry into the patch. Therefore the match that reaches furthest wins,
// wherever it is.
func findMatches(old, next []byte) []match {
	prefix := commonPrefix(old, next)
	suffix := commonSuffix(old[prefix:], next[prefix:])
	old, next = old[prefix:len(old)-suffix], next[prefix:len(next)-suffix]

	var inner []match
	if len(old) >= blockBytes && len(next) >= blockBytes {
		index := newBlockIndex(old)
		for m := index.matchAfter(match{}, next); m.length > 0; m = index.matchAfter(m, next) {
			inner = appendInOrder(inner, m)
		}
	}

	matches := []match{{length: prefix}}
	for _, m := range inner {
		matches = append(matches, match{prefix + m.old, prefix + m.next, m.length})
	}
	if suffix > 0 {
		matches = append(matches, match{prefix + len(old), prefix + len(next), suffix})
	}
	return matches
}

// appendInOrder adds a match. If earlier matches come after m in the old text, it keeps either
// those matches or m, whichever covers more bytes.
func appendInOrder(matches []match, m match) []match {
	kept, displaced := len(matches), 0
	for ; kept > 0 && matches[kept-1].old >= m.old && displaced < m.length; kept-- {
		displaced += matches[kept-1].length
	}
	if displaced < m.length {
		matches = matches[:kept]
	}

	if len(matches) > 0 {
		last := matches[len(matches)-1]
		m = m.skip(max(last.old+last.length-m.old, 0))
	}
	if m.length < blockBytes/2 { // its numbers would take as much room
		return matches
	}
	return append(matches, m)
}

// blockIndex finds the blocks of a text by their hash. Blocks begin at multiples of blockBytes.
type blockIndex struct {
	text    []byte
	shift   int     // turns a hash into a bucket
	starts  []int32 // bucket b is offsets[starts[b]:starts[b+1]]
	offsets []int32 // ascending within each bucket
}

func newBlockIndex(text []byte) blockIndex {
	blocks := len(text) / blockBytes
	width := bits.Len(uint(blocks)) + 1
	x := blockIndex{text: text, shift: 64 - width, starts: make([]int32, 1<<width+1), offsets: make([]int32, blocks)}

	// This is a counting sort.
	for block := range blocks {
		x.starts[x.bucketOf(text[block*blockBytes:])]++
	}
	for b := 1; b < len(x.starts); b++ {
		x.starts[b] += x.starts[b-1]
	}
	for offset := (blocks - 1) * blockBytes; offset >= 0; offset -= blockBytes {
		b := x.bucketOf(text[offset:])
		x.starts[b]--
		x.offsets[x.starts[b]] = int32(offset)
	}
	return x
}

// bucketOf hashes the first block of text.
func (x *blockIndex) bucketOf(text []byte) uint64 {
	const odd = 0x9e3779b97f4a7c15
	var hash uint64
	for i := 0; i < blockBytes; i += 8 {
		hash = (bits.RotateLeft64(hash, 29) ^ binary.LittleEndian.Uint64(text[i:])) * odd
	}
	return hash >> x.shift
}

// nearest returns the offset of the block that begins text and is closest to want, or -1.
func (x *blockIndex) nearest(text []byte, want int) int {
	b := x.bucketOf(text)
	offsets := x.offsets[x.starts[b]:x.starts[b+1]]
	if len(offsets) == 0 {
		return -1
	}

	i, _ := slices.BinarySearch(offsets, int32(want))
	if i == len(offsets) || i > 0 && want-int(offsets[i-1]) < int(offsets[i])-want {
		i--
	}
	if !bytes.HasPrefix(x.text[offsets[i]:], text[:blockBytes]) {
		return -1
	}
	return int(offsets[i])
}

// matchAfter returns the match that follows last in next, or an empty match if there is none. Among
// matches that reach equally far, it takes the closest.
func (x *blockIndex) matchAfter(last match, next []byte) (best match) {
	from := last.next + last.length
	reach, limit, bestDistance := from, len(next), 0

	// Try the blocks that contain the first differing byte first, because they locate the text most
	// reliably.
	for at := max(from-blockBytes+1, 0); at <= min(limit, len(next)-blockBytes); at++ {
		want := at + last.old - last.next
		found := x.nearest(next[at:], want)
		if found < 0 {
			continue
		}

		distance, needed := max(found-want, want-found), reach+1
		if distance < bestDistance {
			needed = reach
		}
		if end := found + needed - at; end > len(x.text) || needed > len(next) || needed > at && x.text[end-1] != next[needed-1] {
			continue // it cannot reach that far
		}

		if length := commonPrefix(x.text[found:], next[at:]); at+length >= needed {
			best, reach, bestDistance = match{found, at, length}, at+length, distance
			limit = min(limit, max(at, from+blockBytes)+blockBytes)
		}
	}

	if best.length == 0 {
		return best
	}
	if best.next < from {
		return best.skip(from - best.next)
	}
	return best.skip(-commonSuffix(x.text[:best.old], next[from:best.next]))
}

// stride is how many bytes commonPrefix and commonSuffix compare at once.
const stride = 128

func commonPrefix(a, b []byte) (n int) {
	size := min(len(a), len(b))
	for n+stride <= size && bytes.Equal(a[n:n+stride], b[n:n+stride]) {
		n += stride
	}
	for n < size && a[n] == b[n] {
		n++
	}
	return n
}

func commonSuffix(a, b []byte) int {
	size := min(len(a), len(b))
	a, b = a[len(a)-size:], b[len(b)-size:]

	start := size
	for start >= stride && bytes.Equal(a[start-stride:start], b[start-stride:start]) {
		start -= stride
	}
	for start > 0 && a[start-1] == b[start-1] {
		start--
	}
	return size - start
}
