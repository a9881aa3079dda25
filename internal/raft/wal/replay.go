package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
)

// scan is a segment that is being read.
type scan struct {
	*segment
	sectors []byte // the whole file
}

// scan reads a segment's file into buffer if the buffer is large enough.
func (d segmentDir) scan(seg *segment, buffer []byte) (scan, error) {
	f, err := d.fs.Open(seg.path)
	if err != nil {
		return scan{}, fmt.Errorf("wal: %w", err)
	}
	defer f.Close() // only read: nothing is lost
	seg.sectors, err = readHeader(f, seg.path, d.version, seg.generation)
	if err != nil {
		return scan{}, err
	}
	content := slices.Grow(buffer[:0], int(seg.bytes()))[:seg.bytes()]
	if err := readFull(f, content); err != nil {
		return scan{}, fmt.Errorf("wal: %w", err)
	}
	return scan{seg, content}, nil
}

func (s scan) sector(number int) []byte {
	return s.sectors[number*sectorSize : (number+1)*sectorSize]
}

func (s scan) inspect(number int) (c condition, first bool, left int) {
	return inspect(s.sector(number), number, s.generation)
}

func (s scan) damage(number int, format string, args ...any) error {
	return &DamageError{File: s.path, Offset: int64(number) * sectorSize, What: fmt.Sprintf(format, args...)}
}

// batch returns the batch that begins at a sector, and the number of the sector after it. It
// returns nil at the end of the log, that is, if one of the batch's sectors is stale. If no sector
// is stale but some are invalid, it reports damage.
func (s scan) batch(at int) (payload []byte, next int, err error) {
	if at == s.segment.sectors {
		return nil, at, nil
	}
	c, first, length := s.inspect(at)
	switch {
	case c == stale:
		return nil, at, nil
	case c == damaged:
		return nil, at, s.damage(at, "the checksum of the sector is wrong")
	case !first:
		return nil, at, s.damage(at, "no batch begins here")
	}
	next = at + sectorsFor(length)
	if length < headLength || next > s.segment.sectors {
		return nil, at, s.damage(at, "invalid batch length %d", length)
	}
	for n, left := at+1, length-sectorRoom; n < next; n, left = n+1, left-sectorRoom {
		c, first, l := s.inspect(n)
		switch {
		case c == stale:
			return nil, at, nil
		case err == nil && c == damaged:
			err = s.damage(n, "the checksum of the sector is wrong")
		case err == nil && (first || l != left):
			err = s.damage(n, "the sector does not belong to the batch at %d", at*sectorSize)
		}
	}
	if err != nil {
		return nil, at, err
	}
	payload = make([]byte, 0, length) // not a part of s.sectors, which entries would keep in memory
	for n := at; n < next; n++ {
		payload = append(payload, s.sector(n)[sectorHead:][:min(sectorRoom, length-len(payload))]...)
	}
	return payload, next, nil
}

// written scans the sectors after the end of the log, and returns the number of the sector after
// the last current sector. If a batch there says that the log was durable beyond this end, sectors
// were lost, and written reports damage.
func (s scan) written(from int) (int, error) {
	end := from
	for n := from; n < s.segment.sectors; n++ {
		if binary.LittleEndian.Uint32(s.sector(n)[4:]) != s.generation {
			continue // without computing the checksum
		}
		c, first, length := s.inspect(n)
		if c != current {
			continue // never acknowledged
		}
		end = n + 1
		if first && length >= headLength {
			if synced := int(binary.LittleEndian.Uint32(s.sector(n)[sectorHead+5:])); synced > from {
				return 0, s.damage(from, "a batch is missing that was durable when the one at %d was written", n*sectorSize)
			}
		}
	}
	return end, nil
}

// tail describes the end of a segment.
type tail struct {
	segment *segment // nil for no segment
	end     int      // number of the sector after the last complete batch
	written int      // number of the sector after the last current one
	// unsynced is the content of the last sectors before end that may not be durable.
	unsynced []byte
}

// torn reports whether an unfinished batch follows the end.
func (t tail) torn() bool { return t.written > t.end }

func (t tail) offset() int64 { return int64(t.end) * sectorSize }

// replay restores the logIndex and the entries from the segments.
type replay struct {
	*logIndex
	chain   uint32  // over all batches read
	end     int     // number of the sector where the previous segment ended
	first   uint64  // index of entries[0], or of the next entry
	entries []Entry // up to logIndex.last
	buffer  []byte
}

// segment replays a segment and returns its end.
func (r *replay) segment(s scan) (tail, error) {
	at, synced := 1, 1
	for {
		payload, next, err := s.batch(at)
		if err != nil {
			return tail{}, err
		}
		if payload == nil {
			break
		}
		b, err := decode(payload)
		if err == nil {
			err = r.apply(b, s.segment, at == 1)
		}
		if err != nil {
			return tail{}, s.damage(at, "%v", err)
		}
		for n := at; n < next; n++ {
			r.chain = link(r.chain, s.sector(n))
		}
		at, synced = next, min(max(synced, int(b.synced)), at)
	}
	written, err := s.written(at)
	if err != nil {
		return tail{}, err
	}
	r.end = at
	return tail{s.segment, at, written, slices.Clone(s.sectors[synced*sectorSize : at*sectorSize])}, nil
}

// apply applies a batch. first is true for the first batch of a segment.
func (r *replay) apply(b batch, seg *segment, first bool) error {
	if begins := b.kind == kindBegin || b.kind == kindReset; begins != first {
		return fmt.Errorf("unexpected batch of kind %d", b.kind)
	}
	oldest := len(r.segments) == 0
	if first {
		if oldest {
			r.chain = b.chain
		} else if int64(b.before) != int64(r.end) {
			return fmt.Errorf("the previous segment ended at %d, but now it ends at %d", int64(b.before)*sectorSize, int64(r.end)*sectorSize)
		}
		r.segments = append(r.segments, seg)
	}
	if b.chain != r.chain {
		return errors.New("the content before this batch has changed since it was written")
	}
	switch b.kind {
	case kindBegin:
		return r.begin(b, oldest)
	case kindReset:
		if b.last != b.base.index || b.last == math.MaxUint64 {
			return fmt.Errorf("the log was reset to %d, but the last entry is %d", b.base.index, b.last)
		}
		r.reset(b.base, *b.state)
		r.first, r.entries = b.last+1, nil
	case kindAppend:
		return r.append(b)
	case kindCompact:
		if b.base.index <= r.base.index || b.base.index > r.last {
			return fmt.Errorf("compaction up to %d of a log with the entries after %d up to %d", b.base.index, r.base.index, r.last)
		}
		r.base = b.base
		if after := b.base.index + 1; after > r.first {
			r.entries = slices.Delete(r.entries, 0, int(after-r.first))
			r.first = after
		}
	}
	return nil
}

// begin applies the first batch of a segment. In the oldest segment, that batch sets the state. In
// all other segments, it must agree with the state so far.
func (r *replay) begin(b batch, oldest bool) error {
	switch {
	case !oldest && (b.base != r.base || b.last != r.last || *b.state != r.state):
		return errors.New("the segment does not continue the previous one")
	case b.last < b.base.index || b.last == math.MaxUint64:
		return fmt.Errorf("the log begins after %d, but the last entry is %d", b.base.index, b.last)
	case oldest:
		r.base, r.last, r.state = b.base, b.last, *b.state
		r.first = b.last + 1
	}
	return nil
}

func (r *replay) append(b batch) error {
	if err := r.admits(b.entries); err != nil {
		return err
	}
	r.add(b.state, b.entries)
	if len(b.entries) == 0 {
		return nil
	}
	if first := b.entries[0].Index; first >= r.first {
		r.entries = r.entries[:first-r.first]
	} else { // they replace entries of a segment that was removed
		r.first, r.entries = first, r.entries[:0]
	}
	r.entries = append(r.entries, b.entries...)
	return nil
}

// finish checks that no entries are missing.
func (r *replay) finish() error {
	if len(r.segments) == 0 || r.first <= r.base.index+1 {
		return nil
	}
	return &DamageError{File: r.segments[0].path, What: fmt.Sprintf(
		"entries %d to %d are missing: they were in an earlier segment", r.base.index+1, r.first-1)}
}
