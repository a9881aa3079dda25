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

	"github.com/kith-go/kith/kithtype"
)

// Kind is what an event is about.
type Kind = kithtype.TimelineKind

// The kinds of events.
const (
	Election = kithtype.TimelineElection
	Members  = kithtype.TimelineMembers
	Session  = kithtype.TimelineSession
	Lock     = kithtype.TimelineLock
	Group    = kithtype.TimelineGroup
	Shards   = kithtype.TimelineShards
	Disk     = kithtype.TimelineDisk
	Peer     = kithtype.TimelinePeer
	Node     = kithtype.TimelineNode
)

// Event is something that has happened.
type Event = kithtype.TimelineEvent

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

// Add records an event. It sets the event's time. It also sets the node, unless the event has an
// ID. It does not block.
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

// after returns the events that have a higher number and happened after t. It also returns the
// highest number, and a channel that is closed when there are more events.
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
