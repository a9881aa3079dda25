package transport

import (
	"errors"
	"maps"
	"slices"
	"sync"
)

// inProgress holds the work in progress on one connection, by ID: requests that wait for replies,
// requests that are being served, or streams.
type inProgress[T any] struct {
	mu     sync.Mutex
	byID   map[uint64]T
	closed error
}

var errDuplicate = errors.New("kith: this ID is in use")

// add fails with ErrOverloaded at the limit, with errDuplicate if the ID is in use, and, after
// close, with the error given to close.
func (p *inProgress[T]) add(id uint64, v T, limit int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, duplicate := p.byID[id]
	switch {
	case p.closed != nil:
		return p.closed
	case duplicate:
		return errDuplicate
	case len(p.byID) >= limit:
		return notDone(ErrOverloaded, "%d are in progress on this connection", limit)
	case p.byID == nil:
		p.byID = map[uint64]T{}
	}
	p.byID[id] = v
	return nil
}

func (p *inProgress[T]) find(id uint64) (v T, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, ok = p.byID[id]
	return v, ok
}

func (p *inProgress[T]) all() []T {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Values(p.byID))
}

// remove removes and returns the entry with this ID. If several callers remove the same ID, only one
// gets the entry.
func (p *inProgress[T]) remove(id uint64) (v T, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v, ok = p.byID[id]
	delete(p.byID, id)
	return v, ok
}

// close returns everything that is in progress and makes add fail with err.
func (p *inProgress[T]) close(err error) map[uint64]T {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.byID
	p.byID, p.closed = nil, err
	return all
}

func (p *inProgress[T]) len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byID)
}
