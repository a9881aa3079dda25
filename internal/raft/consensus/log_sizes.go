package consensus

import "slices"

// logSizes has the sizes of the applied entries that are in memory, so that the Raft loop need not
// walk through a long log. It belongs to that loop.
type logSizes struct {
	base uint64  // the index before the first entry
	sums []int64 // sums[i] - sums[0] is the size of the first i entries
}

func newLogSizes(base uint64) logSizes { return logSizes{base: base, sums: []int64{0}} }

// add adds the next entry.
func (s *logSizes) add(size int64) { s.sums = append(s.sums, s.sums[len(s.sums)-1]+size) }

// discard forgets the entries up to an index. The entry at that index must have been added.
func (s *logSizes) discard(upTo uint64) {
	if upTo > s.base {
		s.base, s.sums = upTo, s.sums[upTo-s.base:]
	}
}

// indexBefore returns the lowest index after which the entries up to last are in memory, and take at
// most room bytes.
func (s *logSizes) indexBefore(last uint64, room int64) uint64 {
	if last <= s.base {
		return last
	}
	i, _ := slices.BinarySearch(s.sums, s.sums[last-s.base]-room)
	return s.base + uint64(i)
}
