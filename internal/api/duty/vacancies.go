package duty

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// Vacancy is a duty for which requests have found no server.
type Vacancy struct {
	// ID is the duty of the first request. For a set, it stands for all shards.
	ID ID
	// First and Last are when requests have found the group, or any shard of the set, without a server.
	First, Last time.Time
	// Prober finds out whether the vacancy lasts.
	Prober Prober
}

// Prober is a handler of package forward.
type Prober interface {
	// Probe reports whether a duty has no server, and why. It runs no request, and blocks until the
	// holder answers or ctx ends. A holder that drains or does not answer does not count as a
	// vacancy.
	Probe(ctx context.Context, id ID) (cause Cause, vacant bool)
}

// Cause says why a duty has no server. The zero value means that it has no holder.
type Cause struct {
	Holder  string // has the duty, and does not serve it
	Mistake string // the error, if this node has declared the set wrongly
}

// Vacancies has at most one Vacancy for each group or set, and limits their total number. The
// node's monitor probes the vacancies, and reports the vacancies that persist. The zero value is
// ready, and safe for concurrent use.
type Vacancies struct {
	mu     sync.Mutex
	byName map[ID]Vacancy // the keys have no index
}

func withoutIndex(id ID) ID { return ID{Name: id.Name, Count: id.Count} }

// Record notes that a request has found a duty without a server.
func (v *Vacancies) Record(id ID, prober Prober) {
	now := time.Now()

	v.mu.Lock()
	defer v.mu.Unlock()

	vacancy, known := v.byName[withoutIndex(id)]
	if !known {
		if len(v.byName) >= maxNames {
			return
		}
		vacancy = Vacancy{ID: id, First: now, Prober: prober}
	}

	if v.byName == nil {
		v.byName = make(map[ID]Vacancy)
	}
	vacancy.Last = now
	v.byName[withoutIndex(id)] = vacancy
}

// Forget removes the vacancy of a group or set.
func (v *Vacancies) Forget(id ID) {
	v.mu.Lock()
	defer v.mu.Unlock()

	delete(v.byName, withoutIndex(id))
}

// All returns the vacancies in no order.
func (v *Vacancies) All() []Vacancy {
	v.mu.Lock()
	defer v.mu.Unlock()

	return slices.Collect(maps.Values(v.byName))
}
