// Package notify tells subscribers about applied changes of the replicated state, by name or
// prefix.
package notify

import (
	"maps"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/raft/state"
)

// Notifier notifies subscribers of changes. It outlives replicas. The zero Notifier is ready to
// use, and its methods are safe for concurrent use.
type Notifier struct {
	mu          sync.Mutex // guards the fields below
	subscribers map[string]subscriberList
	// lengths counts the subscribed keys by their length. A change then needs only one lookup for
	// each distinct length.
	lengths map[int]int
	calls   uint64 // of Notify
	newName func(string)
}

type subscriber struct {
	key    string
	exact  bool // changes of key, not of everything below it
	notify func(revision uint64)
	found  uint64 // the last call of Notifier.Notify that concerned it; guarded by Notifier.mu

	previous, next *subscriber // in its subscriberList; guarded by Notifier.mu
}

// subscriberList links the subscribers of one key, oldest first.
type subscriberList struct{ first, last *subscriber }

func (l subscriberList) with(s *subscriber) subscriberList {
	if l.first == nil {
		return subscriberList{s, s}
	}
	s.previous, l.last.next = l.last, s
	return subscriberList{l.first, s}
}

func (l subscriberList) without(s *subscriber) subscriberList {
	if s == l.first {
		l.first = s.next
	} else {
		s.previous.next = s.next
	}
	if s == l.last {
		l.last = s.previous
	} else {
		s.next.previous = s.previous
	}
	return l
}

// Subscribe returns a channel with room for one value, which receives the revision of a change
// below prefix after it was applied, or 0 when the whole state was replaced. While the channel is
// full, further values are dropped. cancel may be called more than once.
func (n *Notifier) Subscribe(prefix string) (changed <-chan uint64, cancel func()) {
	c := make(chan uint64, 1)
	return c, n.add(&subscriber{key: prefix, notify: func(revision uint64) {
		select {
		case c <- revision:
		default:
		}
	}})
}

// Listen calls fn after changes of exactly this name were applied, and when the whole state was
// replaced: once after any number of changes that are applied together. The Raft loop waits for fn,
// so fn must be fast and must not call Propose or Barrier; it may call View. Calls can overlap.
// cancel may be called more than once and does not wait for a call in progress.
//
// Listen is faster than Subscribe, which has to wake a goroutine first.
func (n *Notifier) Listen(name string, fn func()) (cancel func()) {
	return n.add(&subscriber{key: name, exact: true, notify: func(uint64) { fn() }})
}

// ListenBelow is Listen for all names that begin with prefix.
func (n *Notifier) ListenBelow(prefix string, fn func()) (cancel func()) {
	return n.add(&subscriber{key: prefix, notify: func(uint64) { fn() }})
}

func (n *Notifier) add(s *subscriber) (cancel func()) {
	n.mu.Lock()
	if n.subscribers == nil {
		n.subscribers, n.lengths = make(map[string]subscriberList), make(map[int]int)
	}
	n.subscribers[s.key] = n.subscribers[s.key].with(s)
	n.lengths[len(s.key)]++
	first, newName := s.previous == nil, n.newName
	n.mu.Unlock()

	if first && newName != nil {
		newName(s.key)
	}
	return sync.OnceFunc(func() { n.remove(s) })
}

// OnNewName sets a function that is called for each name that gets its first subscriber.
func (n *Notifier) OnNewName(fn func(name string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.newName = fn
}

// Names returns the names that have subscribers.
func (n *Notifier) Names() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.subscribers))
}

// Count returns the number of names that have subscribers.
func (n *Notifier) Count() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.subscribers)
}

func (n *Notifier) remove(s *subscriber) {
	n.mu.Lock()
	defer n.mu.Unlock()
	left := n.subscribers[s.key].without(s)
	if n.subscribers[s.key] = left; left.first == nil {
		delete(n.subscribers, s.key)
	}
	if n.lengths[len(s.key)]--; n.lengths[len(s.key)] == 0 {
		delete(n.lengths, len(s.key))
	}
}

// Notify calls the subscribers of the changes, each once, without the lock.
func (n *Notifier) Notify(changes []state.Change) {
	var found []*subscriber
	var revisions []uint64
	n.mu.Lock()
	n.calls++
	for length := range n.lengths {
		for _, c := range changes {
			if length > len(c.Name) {
				continue
			}
			for s := n.subscribers[c.Name[:length]].first; s != nil; s = s.next {
				if s.found != n.calls && (!s.exact || length == len(c.Name)) {
					s.found = n.calls
					found, revisions = append(found, s), append(revisions, c.Revision)
				}
			}
		}
	}

	n.mu.Unlock()
	for i, s := range found {
		s.notify(revisions[i])
	}
}

// WakeAll notifies all subscribers: the whole state was replaced.
func (n *Notifier) WakeAll() {
	var all []*subscriber
	n.mu.Lock()
	for _, subscribers := range n.subscribers {
		for s := subscribers.first; s != nil; s = s.next {
			all = append(all, s)
		}
	}
	n.mu.Unlock()
	for _, s := range all {
		s.notify(0)
	}
}
