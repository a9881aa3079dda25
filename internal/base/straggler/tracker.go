// Package straggler finds work of the program that was told to stop but is still running.
package straggler

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// MinPatience is the least time that work gets to stop before a node reports it.
const MinPatience = 10 * time.Second

// Work is all overdue work with one name.
type Work struct {
	Name  string        // such as: the holder of lock "report"
	Count int           // at least 1
	For   time.Duration // since the first was told to stop
	Cause string        // why the first was told to stop
}

// Tracker knows the work that is stopping. It is safe for concurrent use, and does not block. A nil
// Tracker ignores calls of Add.
type Tracker struct {
	log      *slog.Logger
	patience time.Duration

	mu      sync.Mutex // guards the fields below, and entry.stopped
	overdue map[string][]*entry
	closed  bool
}

type entry struct {
	name    string
	cause   error
	since   time.Time
	stopped bool
}

// New returns a Tracker that considers work overdue after patience. It logs the first overdue work
// of each name.
func New(log *slog.Logger, patience time.Duration) *Tracker {
	return &Tracker{log: log, patience: patience, overdue: make(map[string][]*entry)}
}

// Add notes that work was told to stop just now. Call stopped, at least once, when the work has
// stopped.
func (t *Tracker) Add(name string, cause error) (stopped func()) {
	if t == nil {
		return func() {}
	}

	e := &entry{name: name, cause: cause, since: time.Now()}
	timer := time.AfterFunc(t.patience, func() {
		if t.markOverdue(e) {
			t.log.Warn("work was told to stop and has not", "work", name, "after", t.patience, "cause", cause)
		}
	})
	return func() {
		timer.Stop()
		t.remove(e)
	}
}

// markOverdue reports whether e has become the only overdue work with its name.
func (t *Tracker) markOverdue(e *entry) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if e.stopped || t.closed {
		return false
	}
	t.overdue[e.name] = append(t.overdue[e.name], e)
	return len(t.overdue[e.name]) == 1
}

func (t *Tracker) remove(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()

	e.stopped = true
	if rest := slices.DeleteFunc(t.overdue[e.name], func(other *entry) bool { return other == e }); len(rest) > 0 {
		t.overdue[e.name] = rest
	} else {
		delete(t.overdue, e.name)
	}
}

// Overdue returns the work that has not stopped in time, sorted by name.
func (t *Tracker) Overdue() (all []Work) {
	t.mu.Lock()
	var causes []error // may be the program's errors, whose methods must not run under the mutex
	for name, entries := range t.overdue {
		all = append(all, Work{Name: name, Count: len(entries), For: time.Since(entries[0].since)})
		causes = append(causes, entries[0].cause)
	}
	t.mu.Unlock()

	for i, cause := range causes {
		all[i].Cause = cause.Error()
	}
	slices.SortFunc(all, func(a, b Work) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Close keeps further work from becoming overdue, so that a closed node logs nothing.
func (t *Tracker) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.closed = true
}
