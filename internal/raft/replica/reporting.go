package replica

import (
	"log/slog"
	"slices"
	"sync"
)

// Reporting is a Replica with the parts of its node that the followers of keys need.
type Reporting struct {
	Replica
	// AddProblems is kith.Node.AddProblems. AddNotices is the same for notices.
	AddProblems, AddNotices func(check func() []string) (remove func())
	// Log is the node's log.
	Log *slog.Logger
	// Defaults is the same for all replicas of one node.
	Defaults *Defaults
}

// ReportingOf returns r if it is a [Reporting], and otherwise one that reports nothing.
func ReportingOf(r Replica) Reporting {
	if r, ok := r.(Reporting); ok {
		return r
	}

	ignore := func(func() []string) func() { return func() {} }
	return Reporting{Replica: r, AddProblems: ignore, AddNotices: ignore, Log: slog.New(slog.DiscardHandler)}
}

// DefaultsOf returns the defaults of r's node, or new ones unless r is a [Reporting].
func DefaultsOf(r Replica) *Defaults {
	if r, ok := r.(Reporting); ok {
		return r.Defaults
	}
	return new(Defaults)
}

// Defaults has the default values of the keys that a node follows. The zero value is empty. It is safe
// for concurrent use.
type Defaults struct {
	mu    sync.Mutex
	byKey map[string][]*any // the slices are never modified
}

// Add adds a default of a key, until remove is called.
func (d *Defaults) Add(key string, value any) (remove func()) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.byKey == nil {
		d.byKey = make(map[string][]*any)
	}
	d.byKey[key] = append([]*any{&value}, d.byKey[key]...)

	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()

		d.byKey[key] = slices.DeleteFunc(slices.Clone(d.byKey[key]), func(other *any) bool { return other == &value })
		if len(d.byKey[key]) == 0 {
			delete(d.byKey, key)
		}
	}
}

// Of returns the defaults of a key, the latest first. The result is read-only.
func (d *Defaults) Of(key string) []*any {
	d.mu.Lock()
	defer d.mu.Unlock()

	return d.byKey[key]
}
