package wal

import "fmt"

// logIndex describes the content of the log, without the entries. Every batch that is written or read again updates it.
type logIndex struct {
	base     position // the entry before the first
	last     uint64   // index of the last entry, or of base
	state    State
	segments []*segment // oldest first; the last one is written to
}

// admits returns an error if a batch of entries cannot be appended.
func (g *logIndex) admits(entries []Entry) error {
	if len(entries) == 0 {
		return nil
	}
	first := entries[0].Index
	switch {
	case first <= g.base.index:
		return fmt.Errorf("cannot append entry %d: the log begins after %d", first, g.base.index)
	case first > g.last+1:
		return fmt.Errorf("cannot append entry %d: the last one is %d", first, g.last)
	}
	for i := range entries {
		if entries[i].Index != first+uint64(i) {
			return fmt.Errorf("cannot append entry %d after entry %d", entries[i].Index, first+uint64(i)-1)
		}
	}
	return nil
}

// add applies an append batch that was admitted and is in the last segment.
func (g *logIndex) add(st *State, entries []Entry) {
	if st != nil {
		g.state = *st
	}
	if len(entries) == 0 {
		return
	}
	if first := entries[0].Index; first <= g.last {
		g.forget(first - 1)
	}
	g.last = entries[len(entries)-1].Index
	g.segments[len(g.segments)-1].last = g.last
}

// forget drops the entries after last.
func (g *logIndex) forget(last uint64) {
	for _, seg := range g.segments {
		seg.last = min(seg.last, last)
	}
}

// reset drops all entries; the next entry follows base.
func (g *logIndex) reset(base position, st State) {
	g.forget(0)
	g.base, g.last, g.state = base, base.index, st
}

// unneeded returns the oldest segments that contain no current entries. It never includes the last
// segment.
func (g *logIndex) unneeded() []*segment {
	n := 0
	for n < len(g.segments)-1 && g.segments[n].last <= g.base.index {
		n++
	}
	return g.segments[:n]
}
