package journal

import (
	"context"
	"sync"
)

// gate keeps readers out while a state changes. Readers that have waited for one write enter before
// the next. Unlike a mutex, it lets its callers give up. The zero value is open. It is safe for any
// number of readers and one writer at a time.
type gate struct {
	mu      sync.Mutex
	inside  int           // readers
	waiting int           // readers that enter when the gate opens
	opened  chan struct{} // nil while the gate is open
	empty   chan struct{} // not nil while the writer waits for readers
}

// tryEnter is enter that does not block. It returns false if the gate is closed.
func (g *gate) tryEnter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.opened == nil {
		g.inside++
	}
	return g.opened == nil
}

// enter blocks until the gate is open. It returns false if ctx ends first. Otherwise call leave.
func (g *gate) enter(ctx context.Context) bool {
	g.mu.Lock()
	opened := g.opened
	if opened == nil {
		g.inside++
		g.mu.Unlock()
		return true
	}
	g.waiting++
	g.mu.Unlock()

	select {
	case <-opened:
		return true
	case <-ctx.Done():
	}

	g.mu.Lock()
	defer g.mu.Unlock()

	if g.opened != opened { // open has counted this reader
		return true
	}
	g.waiting--
	return false
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.inside--; g.inside == 0 && g.empty != nil {
		close(g.empty)
		g.empty = nil
	}
}

// close makes new readers wait, and blocks until the others have left. If ctx ends first, it opens
// the gate again and returns false.
func (g *gate) close(ctx context.Context) bool {
	g.mu.Lock()
	g.opened = make(chan struct{})
	if g.inside > 0 {
		g.empty = make(chan struct{})
	}
	empty := g.empty
	g.mu.Unlock()

	if empty == nil {
		return true
	}
	select {
	case <-empty:
		return true
	case <-ctx.Done():
		g.open()
		return false
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()

	close(g.opened)
	g.inside, g.waiting, g.opened, g.empty = g.inside+g.waiting, 0, nil, nil
}
