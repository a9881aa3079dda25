// Package timeline keeps what has happened in a cluster, as one node saw it, so that people can find out later why a
// lock, a group's leader or a node has changed.
package timeline

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"time"
)

// Kind is what an event is about.
type Kind string

const (
	// Election: there is another leader, or none.
	Election Kind = "election"
	// Members: the voters, the learners or the peers list have changed.
	Members Kind = "members"
	// Session: a session has ended, and with it what belonged to it.
	Session Kind = "session"
	// Lock: a holder has lost a lock, or was asked to release it.
	Lock Kind = "lock"
	// Group: a member is gone, perhaps the leader.
	Group Kind = "group"
	// Disk: a node cannot write its log or a snapshot, or can do so again.
	Disk Kind = "disk"
	// Peer: gossip has noticed that a node is gone, cannot be reached, or is back.
	Peer Kind = "peer"
	// Node: a node has started, or has lost its state.
	Node Kind = "node"
)

// Event is something that has happened.
type Event struct {
	// Time is when the node noticed it, by its own clock.
	Time time.Time `json:"time"`
	Kind Kind      `json:"kind"`
	// Nodes are those that noticed it. It is empty for what all nodes learn from the log or from an election.
	Nodes []string `json:"nodes,omitempty"`
	Text  string   `json:"text"`
	// Cause is why it happened, "" if the node does not know.
	Cause string `json:"cause,omitempty"`
	// ID identifies what all nodes learn: it is the same on each. It is "" for events that a node noticed by itself.
	ID string `json:"id,omitempty"`
}

// kept is how many events of each kind a Log keeps, so that a frequent kind does not displace the others.
const kept = 256

// Log has the latest events of one node. A nil Log discards events. Its methods are safe for concurrent use.
type Log struct {
	node string
	now  func() time.Time

	mu      sync.Mutex // guards the fields below
	events  map[Kind]*ring
	last    uint64        // number of the latest event
	changed chan struct{} // closed and replaced by Add
}

// ring has the latest events of one kind, in no particular order.
type ring struct {
	events []numbered
	oldest int // once it is full
}

type numbered struct {
	number uint64
	Event
}

// New returns the Log of the node with this name. now is its wall clock.
func New(node string, now func() time.Time) *Log {
	return &Log{node: node, now: now, events: make(map[Kind]*ring), changed: make(chan struct{})}
}

// Add records an event. It sets the time, and the node unless the event has an ID. It does not block.
func (l *Log) Add(e Event) {
	if l == nil {
		return
	}
	e.Time = l.now().Round(0)
	if e.ID == "" {
		e.Nodes = []string{l.node}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	r := l.events[e.Kind]
	if r == nil {
		r = new(ring)
		l.events[e.Kind] = r
	}
	if one := (numbered{l.last, e}); len(r.events) < kept {
		r.events = append(r.events, one)
	} else {
		r.events[r.oldest] = one
		r.oldest = (r.oldest + 1) % kept
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

// Since returns the events after t, oldest first.
func (l *Log) Since(t time.Time) []Event {
	events, _, _ := l.after(0, t)
	return events
}

// after returns the events with higher numbers that happened after t, the highest number, and a channel that is closed
// when there are more.
func (l *Log) after(number uint64, t time.Time) (events []Event, last uint64, more <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var found []numbered
	for _, r := range l.events {
		for _, e := range r.events {
			if e.number > number && e.Time.After(t) {
				found = append(found, e)
			}
		}
	}
	slices.SortFunc(found, func(a, b numbered) int { return cmp.Compare(a.number, b.number) })
	for _, e := range found {
		events = append(events, e.Event)
	}
	return events, l.last, l.changed
}

// Watch streams the events after t and then each new one, until ctx ends. A reader that is too slow misses events that
// are no longer kept.
func (l *Log) Watch(ctx context.Context, t time.Time) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for last := uint64(0); ; t = (time.Time{}) { // the clock may be set back
			events, next, more := l.after(last, t)
			for _, e := range events {
				if !yield(e) {
					return
				}
			}
			last = next
			select {
			case <-more:
			case <-ctx.Done():
				return
			}
		}
	}
}
