package state

import (
	"slices"
	"sort"
	"strings"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Change is a change of one name.
type Change struct {
	Revision uint64
	Kind     statepb.Change_Kind
	Queue    statepb.QueueName_Kind // of QUEUE: lock or group
	Name     string                 // of the key, the queue or the event
	Previous uint64                 // the name's revision before, 0 if it did not exist
	Item     *Item                  // of SET: the key's new state; read-only
}

func (c *Change) size() int64 {
	size := changeOverhead + len(c.Name)
	if c.Item != nil {
		size += len(c.Item.Value)
	}
	return int64(size)
}

// isKeyUnder reports whether c is the change of a key that begins with prefix.
func (c *Change) isKeyUnder(prefix string) bool {
	return c.Kind != statepb.Change_QUEUE && c.Kind != statepb.Change_FIRE && strings.HasPrefix(c.Name, prefix)
}

// history holds the changes of all revisions after compacted, for watches to read (S16).
//
// Conditions on prefixes also read the history. So the history must be the same on all nodes:
// snapshots contain all of it, and changing what it records or when it forgets takes a new feature
// level (S9).
type history struct {
	compacted uint64
	changes   []Change // in order; snapshots share the array, which is only appended to
	dropped   int      // elements of the array before changes
	bytes     int64

	// last has the newest revision of each name with a change other than SET and FIRE. LastChange
	// cannot find such a revision in the key or the event itself.
	last map[string]uint64
	// unindexed is the number of changes at the end that last does not have yet. It is 0 between
	// entries. So a revision that is too large to be kept never enters the map.
	unindexed int
	taken     int // how many of these takeNew has returned
}

// add adds a change whose revision is not below the revision of the last change. Call trim or index
// before last is read.
func (h *history) add(c Change) {
	if mutation.Bug(mutation.DropChange) && c.Revision%64 == 0 {
		return
	}
	h.reserve(1)
	h.changes = append(h.changes, c)
	h.bytes += c.size()
	h.unindexed++
}

// takeNew returns the changes that were added since the last call of takeNew, trim or index. They
// are read-only.
func (h *history) takeNew() []Change {
	first := len(h.changes) - h.unindexed + h.taken
	h.taken = h.unindexed
	return slices.Clip(h.changes[first:])
}

// reserve makes room for n changes.
func (h *history) reserve(n int) {
	if len(h.changes)+n > cap(h.changes) {
		h.move(n)
	}
}

// move copies the changes to a new array with room for n more. The capacity at least doubles, so a
// full history copies each change only once. If n is large, move adds spare room, so that the other
// changes of the same entry do not double the array again.
func (h *history) move(n int) {
	room := max(n+n/32, len(h.changes))
	h.changes, h.dropped = append(make([]Change, 0, len(h.changes)+room), h.changes...), 0
}

// index brings last up to date.
func (h *history) index() {
	for _, c := range h.changes[len(h.changes)-h.unindexed:] {
		if c.Kind != statepb.Change_SET && c.Kind != statepb.Change_FIRE {
			h.last[c.Name] = c.Revision
		}
	}
	h.unindexed, h.taken = 0, 0
}

// trim forgets the oldest revisions until the rest is within the limits, and indexes the rest.
func (h *history) trim(l *statepb.Limits) {
	n, indexed := 0, len(h.changes)-h.unindexed
	for ; n < len(h.changes); n++ {
		c := &h.changes[n]
		if c.Revision != h.compacted && uint64(len(h.changes)-n) <= l.HistoryEvents && uint64(h.bytes) <= l.HistoryBytes {
			break
		}
		h.compacted = c.Revision
		h.bytes -= c.size()
		if n < indexed && h.last[c.Name] == c.Revision {
			delete(h.last, c.Name)
		}
	}
	h.changes, h.dropped = h.changes[n:], h.dropped+n
	h.unindexed = min(h.unindexed, len(h.changes))
	h.index()

	if h.dropped > len(h.changes) { // the array keeps what was dropped in memory
		h.move(0)
	}
}

// lastKeyChange returns the revision of the latest change to any key with this prefix. It returns 0
// if the history has no such change after the given revision.
func (h *history) lastKeyChange(prefix string, after uint64) uint64 {
	for i := len(h.changes) - 1; i >= 0 && h.changes[i].Revision > after; i-- {
		if h.changes[i].isKeyUnder(prefix) {
			return h.changes[i].Revision
		}
	}
	return 0
}

// Changes returns the changes of all keys with this prefix after the given revision, in order. next
// is the revision up to which the result is complete: pass it as after to continue. All changes of
// one revision are returned together, so there may be more than limit. limit must be at least 1.
//
// Errors: *CompactedError if some are forgotten, ErrFuture if the machine has not reached the revision.
func (m *Machine) Changes(prefix string, after uint64, limit int) (changes []Change, next uint64, err error) {
	if after < m.history.compacted {
		return nil, 0, &CompactedError{Compacted: m.history.compacted, Current: m.revision}
	}
	if after > m.revision {
		return nil, 0, ErrFuture
	}
	all := m.history.changes
	first := sort.Search(len(all), func(i int) bool { return all[i].Revision > after })
	for i, c := range all[first:] {
		if len(changes) >= limit && c.Revision != all[first+i-1].Revision {
			return changes, changes[len(changes)-1].Revision, nil
		}
		if c.isKeyUnder(prefix) {
			changes = append(changes, c)
		}
	}
	return changes, m.revision, nil
}
