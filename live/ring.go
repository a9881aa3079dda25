package live

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/kv"
)

// A ring is as large as the cluster's default history, which is all that a new replica can get.
const (
	ringEntries = 16384
	ringBytes   = 8 << 20

	// The memory of an entry and of each of its topics, without their text.
	entryOverhead = 104
	topicOverhead = 16
)

// entry is a record in a ring. It does not change.
type entry struct {
	position
	kind    recordKind
	topics  []string
	frame   []byte // see newFrame; nil for a Disconnect
	arrived time.Time
}

// newEntries returns the entries for the records of one write.
func newEntries(revision kv.Revision, records []record) []*entry {
	now := time.Now()
	entries := make([]*entry, len(records))
	for i, r := range records {
		e := &entry{
			position: position{revision: revision, remaining: uint16(len(records) - 1 - i)},
			kind:     r.kind,
			topics:   r.Topics,
			arrived:  now,
		}
		if r.kind == eventRecord {
			e.frame = newFrame(r.Name, r.Data, e.position)
		}
		entries[i] = e
	}
	return entries
}

func (e *entry) size() int {
	size := entryOverhead + len(e.frame)
	for _, topic := range e.topics {
		size += topicOverhead + len(topic)
	}
	return size
}

// matches reports whether e has one of the sorted topics.
func (e *entry) matches(topics []string) bool {
	for _, topic := range e.topics {
		if _, found := slices.BinarySearch(topics, topic); found {
			return true
		}
	}
	return false
}

// ring has the latest records of a hub, without a gap, and the cursors that read them. After a gap,
// the feed closes it and starts another. It is safe for concurrent use, with one caller of add.
type ring struct {
	cluster string    // the ID of the cluster whose revisions the positions have
	woken   []*cursor // a buffer of add

	mu sync.Mutex
	// entries has all records after tail, up to head. Its elements are never overwritten, so a copy
	// of the slice can be read without the mutex.
	entries    []*entry
	tail, head position
	first      int64 // the number of entries[0]; each later entry has the next number
	bytes      int   // of entries
	dropped    int   // bytes of dropped entries that the array of entries may still refer to
	// unseenDisconnect is the latest time at which a Disconnect that is not in entries may have arrived.
	unseenDisconnect time.Time
	cursors          map[string]map[*cursor]struct{} // by topic
	closed           bool
}

// newRing returns an empty ring for the records after a revision.
func newRing(cluster string, after kv.Revision, unseenDisconnect time.Time) *ring {
	return &ring{
		cluster:          cluster,
		tail:             position{revision: after},
		head:             position{revision: after},
		unseenDisconnect: unseenDisconnect,
		cursors:          make(map[string]map[*cursor]struct{}),
	}
}

// add appends the entries of one write, and wakes the streams that have their topics.
func (r *ring) add(entries []*entry) {
	r.mu.Lock()
	for _, e := range entries {
		for _, topic := range e.topics {
			for c := range r.cursors[topic] {
				if c.next == caughtUp {
					c.next = r.first + int64(len(r.entries))
					r.woken = append(r.woken, c)
				}
			}
		}
		r.entries = append(r.entries, e)
		r.head = e.position
		r.bytes += e.size()
	}
	r.trim()
	r.mu.Unlock()

	for _, c := range r.woken {
		wakeup.Signal(c.wake)
	}
	clear(r.woken)
	r.woken = r.woken[:0]
}

// trim drops the oldest entries until the ring is within its limits. It needs the mutex.
func (r *ring) trim() {
	for len(r.entries) > ringEntries || r.bytes > ringBytes {
		oldest := r.entries[0]
		r.entries = r.entries[1:]
		r.first++
		r.tail = oldest.position
		r.bytes -= oldest.size()
		r.dropped += oldest.size()
		if oldest.kind == disconnectRecord {
			r.unseenDisconnect = oldest.arrived
		}
	}

	if r.dropped > ringBytes/4 {
		r.entries, r.dropped = slices.Clone(r.entries), 0
	}
}

// numberAfter returns the number of the entry that follows p. It reports false if p is not a
// position in the ring. It needs the mutex.
func (r *ring) numberAfter(p position) (int64, bool) {
	if p == r.tail {
		return r.first, true
	}

	i, found := slices.BinarySearchFunc(r.entries, p, (*entry).compare)
	return r.first + int64(i) + 1, found
}

// disconnectedSince reports whether a Disconnect of one of the sorted topics may have arrived at or
// after a time.
func (r *ring) disconnectedSince(since time.Time, topics []string) bool {
	r.mu.Lock()
	entries, unseen := r.entries, r.unseenDisconnect
	r.mu.Unlock()

	for _, e := range slices.Backward(entries) {
		if e.arrived.Before(since) {
			break
		}
		if e.kind == disconnectRecord && e.matches(topics) {
			return true
		}
	}
	return !unseen.Before(since)
}

// hasStreams reports whether any cursor is attached.
func (r *ring) hasStreams() bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	return len(r.cursors) > 0
}

// endStreams ends the streams of all cursors that are attached.
func (r *ring) endStreams() {
	var all []*cursor
	r.mu.Lock()
	for _, cursors := range r.cursors {
		all = slices.AppendSeq(all, maps.Keys(cursors))
	}
	r.mu.Unlock()

	for _, c := range all {
		c.end()
	}
}

// close ends all streams, and refuses new cursors.
func (r *ring) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()

	r.endStreams()
}
