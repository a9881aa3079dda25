package live

import (
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

// A ring is as large as the cluster's default history, because a new replica cannot recover more
// events than that.
const (
	ringEntries = 16384
	ringBytes   = 8 << 20

	// The memory that an entry and each of its topics use, including the index and excluding their
	// text.
	entryOverhead = 104
	topicOverhead = 80
)

// entry is a record in a ring. It does not change.
type entry struct {
	position
	kind    recordKind
	topics  []string
	frame   []byte // see newFrame; nil for a Disconnect
	arrived time.Time

	// replayed means that the entry comes from the history, so it may be much older than its arrival.
	replayed bool
}

// newEntries returns the entries for the records of one write.
func newEntries(revision kv.Revision, records []record) []*entry {
	now := time.Now()
	entries := make([]*entry, len(records))
	for i, r := range records {
		e := &entry{
			revision:  revision,
			remaining: uint16(len(records) - 1 - i),
			kind:      r.kind,
			topics:    r.Topics,
			arrived:   now,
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

// ring holds the latest records of a hub, without a gap, and the cursors that read them. After a
// gap, the feed closes the ring and starts a new one. A ring is safe for concurrent use, but only
// one goroutine may call add.
type ring struct {
	cluster string    // the ID of the cluster that the positions belong to
	woken   []*cursor // a buffer that add reuses

	mu sync.Mutex
	// entries has all records after tail, up to head.
	entries    []*entry
	tail, head position
	first      int64 // the number of entries[0]; each later entry has the next number
	bytes      int   // the size of entries

	// These maps index the entries by topic, so that entries of other topics cost a stream nothing.
	numbers      map[string][]int64  // the numbers of each topic's entries, ascending
	disconnected map[string][]*entry // the Disconnects of each topic, oldest first

	// unseenDisconnect is the latest time at which a Disconnect that is not in entries may have arrived.
	unseenDisconnect time.Time
	subscriptions    map[string]map[*subscription]struct{} // by topic
	closed           bool
}

// newRing returns an empty ring for the records after a revision.
func newRing(cluster string, after kv.Revision, unseenDisconnect time.Time) *ring {
	return &ring{
		cluster:          cluster,
		tail:             position{revision: after},
		head:             position{revision: after},
		unseenDisconnect: unseenDisconnect,
		numbers:          make(map[string][]int64),
		disconnected:     make(map[string][]*entry),
		subscriptions:    make(map[string]map[*subscription]struct{}),
	}
}

// add appends the entries of one write, and wakes the streams that have their topics.
func (r *ring) add(entries []*entry) {
	r.mu.Lock()
	for _, e := range entries {
		for _, topic := range e.topics {
			r.index(e, topic)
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

// index notes that the next entry, e, has a topic. The caller must hold the mutex.
func (r *ring) index(e *entry, topic string) {
	number := r.nextNumber()
	r.numbers[topic] = append(r.numbers[topic], number) // twice if e has the topic twice
	if e.kind == disconnectRecord {
		r.disconnected[topic] = append(r.disconnected[topic], e)
	}

	for s := range r.subscriptions[topic] {
		if s.next != caughtUp {
			continue
		}
		c := s.cursor
		if len(c.behind) == 0 {
			r.woken = append(r.woken, c)
		}
		s.next, c.behind = number, append(c.behind, s)
	}
}

// trim drops the oldest entries until the ring is within its limits. The caller must hold the mutex.
func (r *ring) trim() {
	for len(r.entries) > ringEntries || r.bytes > ringBytes {
		oldest := r.entries[0]
		r.entries[0] = nil
		r.entries = r.entries[1:]
		r.first++
		r.tail = oldest.position
		r.bytes -= oldest.size()
		for _, topic := range oldest.topics {
			r.forget(oldest, topic)
		}
		if oldest.kind == disconnectRecord {
			r.unseenDisconnect = oldest.arrived
		}
	}
}

// forget removes e, a topic's oldest entry, from the index. The caller must hold the mutex.
func (r *ring) forget(e *entry, topic string) {
	dropFirst(r.numbers, topic)
	if e.kind == disconnectRecord {
		dropFirst(r.disconnected, topic)
	}
}

func dropFirst[T any](index map[string][]T, topic string) {
	if rest := index[topic][1:]; len(rest) > 0 {
		index[topic] = rest
	} else {
		delete(index, topic)
	}
}

// nextNumber returns the number that the next entry gets. The caller must hold the mutex.
func (r *ring) nextNumber() int64 { return r.first + int64(len(r.entries)) }

// numberAfter returns the number of the entry that follows p. It reports false if p is not a
// position in the ring. The caller must hold the mutex.
func (r *ring) numberAfter(p position) (int64, bool) {
	if p == r.tail {
		return r.first, true
	}

	i, found := slices.BinarySearchFunc(r.entries, p, (*entry).compare)
	return r.first + int64(i) + 1, found
}

// disconnectedSince reports whether a Disconnect of one of the topics may have arrived at or after a
// time.
func (r *ring) disconnectedSince(since time.Time, topics []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	recent := func(topic string) bool {
		all := r.disconnected[topic]
		return len(all) > 0 && !all[len(all)-1].arrived.Before(since)
	}
	return !r.unseenDisconnect.Before(since) || slices.ContainsFunc(topics, recent)
}

// lastDisconnect returns the latest Disconnect of one of the topics after a revision, nil if the ring
// has none. It also reports whether that is known to be the only one.
func (r *ring) lastDisconnect(after kv.Revision, topics []string) (last *entry, only bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	only = r.tail.revision <= after
	for _, topic := range topics {
		all := r.disconnected[topic]
		for _, e := range all[max(len(all)-2, 0):] {
			if e.revision <= after {
				continue
			}
			only = only && (last == nil || e == last)
			if last == nil || e.compare(last.position) > 0 {
				last = e
			}
		}
	}
	return last, only
}

// hasStreams reports whether any cursor is attached.
func (r *ring) hasStreams() bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	return len(r.subscriptions) > 0
}

// endStreams ends the streams of all cursors that are attached.
func (r *ring) endStreams() {
	var all []*cursor
	r.mu.Lock()
	for _, subscriptions := range r.subscriptions {
		for s := range subscriptions {
			all = append(all, s.cursor)
		}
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
