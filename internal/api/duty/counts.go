package duty

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
)

// Outcome is how a request has ended, at the node that its client is connected to.
type Outcome uint8

// The outcomes of a request.
const (
	Answered Outcome = iota // by its handler, with any status
	NotDone                 // kith has answered that no handler has seen it
	Unknown                 // kith has answered in place of its handler
	Cut                     // the reply was broken off
	HungUp                  // the client has left before the end of the reply
	outcomes
)

// String returns the label for metrics. For NotDone and Unknown, that is also the header Kith-Outcome.
func (o Outcome) String() string {
	return [outcomes]string{"answered", "not-done", "unknown", "cut", "hung-up"}[o]
}

// Counts has the number of requests for each Outcome.
type Counts [outcomes]atomic.Uint64

const (
	// maxNames bounds the names that have their own Counts. A program may have a group for each tenant.
	maxNames = 100
	// otherNames stands for the rest.
	otherNames = "(others)"
)

// Requests counts requests by the name of their group or set. The zero value is ready, and safe for
// concurrent use.
type Requests struct {
	mu     sync.Mutex
	byName map[string]*Counts
}

// Of returns the counts for a name.
func (r *Requests) Of(name string) *Counts {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.byName == nil {
		r.byName = make(map[string]*Counts)
	}
	if name = strings.ToValidUTF8(name, "?"); r.byName[name] == nil && len(r.byName) >= maxNames {
		name = otherNames
	}
	if r.byName[name] == nil {
		r.byName[name] = new(Counts)
	}
	return r.byName[name]
}

// All returns the counts by name. The caller owns the map.
func (r *Requests) All() map[string]*Counts {
	r.mu.Lock()
	defer r.mu.Unlock()

	return maps.Clone(r.byName)
}
