package consensus

import (
	"maps"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/raft/state"
)

// Hub notifies subscribers of changes. It outlives replicas. The zero Hub is ready to use, and its methods are safe for concurrent
// use.
type Hub struct {
	mu          sync.Mutex // guards the fields below
	subscribers map[string][]*subscriber
	// lengths counts the keys of subscribers by length, so that a change needs as many lookups as there are lengths.
	lengths map[int]int
	calls   uint64 // of notify
	newName func(string)
}

// ClusterKey is the name under which the hub reports changes of the members, the limits and the agreed peers list.
const ClusterKey = "\x00cluster"

// ObserversKey is the name under which it reports that observers were added or removed.
const ObserversKey = "\x00observers"

type subscriber struct {
	key    string
	exact  bool // changes of key, not of everything below it
	notify func(revision uint64)
	found  uint64 // the last call of Hub.notify that concerned it; guarded by Hub.mu
}

// Subscribe returns a channel with room for one value, which receives the revision of a change below prefix after it was applied, or
// 0 when another state is in force. While the channel is full, further values are dropped. cancel may be called more than once.
func (h *Hub) Subscribe(prefix string) (changed <-chan uint64, cancel func()) {
	c := make(chan uint64, 1)
	return c, h.add(&subscriber{key: prefix, notify: func(revision uint64) {
		select {
		case c <- revision:
		default:
		}
	}})
}

// Listen calls fn after changes of exactly this name were applied, and when another state is in force: once after any number of
// changes that are applied together. The Raft loop waits for fn, so it must be fast and must not call Propose or Barrier; it may call
// View. Calls can overlap. cancel may be called more than once and does not wait for a call in progress.
//
// It is faster than Subscribe, which wakes a goroutine first.
func (h *Hub) Listen(name string, fn func()) (cancel func()) {
	return h.add(&subscriber{key: name, exact: true, notify: func(uint64) { fn() }})
}

func (h *Hub) add(s *subscriber) (cancel func()) {
	h.mu.Lock()
	if h.subscribers == nil {
		h.subscribers, h.lengths = make(map[string][]*subscriber), make(map[int]int)
	}
	h.subscribers[s.key] = append(h.subscribers[s.key], s)
	h.lengths[len(s.key)]++
	first, newName := len(h.subscribers[s.key]) == 1, h.newName
	h.mu.Unlock()

	if first && newName != nil {
		newName(s.key)
	}
	return sync.OnceFunc(func() { h.remove(s) })
}

// onNewName sets a function that is called for each name that gets its first subscriber.
func (h *Hub) onNewName(fn func(name string)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.newName = fn
}

// names returns the names that have subscribers.
func (h *Hub) names() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.subscribers))
}

// count returns how many those are.
func (h *Hub) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.subscribers)
}

func (h *Hub) remove(s *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	left := slices.DeleteFunc(h.subscribers[s.key], func(o *subscriber) bool { return o == s })
	if h.subscribers[s.key] = left; len(left) == 0 {
		delete(h.subscribers, s.key)
	}
	if h.lengths[len(s.key)]--; h.lengths[len(s.key)] == 0 {
		delete(h.lengths, len(s.key))
	}
}

// notify calls the subscribers of the changes, each once, without the lock.
func (h *Hub) notify(changes []state.Change) {
	var found []*subscriber
	var revisions []uint64
	h.mu.Lock()
	h.calls++
	for _, c := range changes {
		for n := range h.lengths {
			if n > len(c.Name) {
				continue
			}
			for _, s := range h.subscribers[c.Name[:n]] {
				if s.found != h.calls && (!s.exact || n == len(c.Name)) {
					s.found = h.calls
					found, revisions = append(found, s), append(revisions, c.Revision)
				}
			}
		}
	}
	h.mu.Unlock()
	for i, s := range found {
		s.notify(revisions[i])
	}
}

// WakeAll notifies all subscribers: another state is in force.
func (h *Hub) WakeAll() {
	var all []*subscriber
	h.mu.Lock()
	for _, subscribers := range h.subscribers {
		all = append(all, subscribers...)
	}
	h.mu.Unlock()
	for _, s := range all {
		s.notify(0)
	}
}
