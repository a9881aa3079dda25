package drain

import (
	"context"
	"sync"
	"sync/atomic"
)

// Gate keeps handlers working for one-way messages that reach a node during its stop. The senders of
// such messages cannot learn of a failure, so the handlers must succeed as usual. The gate holds
// these late calls back while the node's session ends. Afterwards the calls use a new session; see
// [IsLate].
//
// The zero value passes all calls unchanged. It is safe for concurrent use.
type Gate struct {
	begun, used atomic.Bool

	mu      sync.Mutex    // guards the fields below
	over    bool          // Resume was called
	running int           // late calls
	idle    chan struct{} // closed when running falls to 0; nil unless Pause waits
	resumed chan struct{} // closed by Resume; nil unless the gate is paused
}

// lateKey marks the contexts of late calls.
type lateKey struct{}

// IsLate reports whether ctx is derived from the context of a call that has passed a [Gate] after
// Begin.
func IsLate(ctx context.Context) bool { return ctx.Value(lateKey{}) != nil }

// Begin makes all further calls late.
func (g *Gate) Begin() { g.begun.Store(true) }

// Begun reports whether calls must go through Enter.
func (g *Gate) Begun() bool { return g.begun.Load() }

// Used reports whether there has been a late call.
func (g *Gate) Used() bool { return g.used.Load() }

// Enter blocks while the gate is paused, or until ctx ends. It returns the context for a late call.
// The caller must call Exit when that call ends.
func (g *Gate) Enter(ctx context.Context) context.Context {
	g.used.Store(true)

	g.mu.Lock()
	resumed := g.resumed
	if resumed == nil {
		g.running++
	}
	g.mu.Unlock()

	if resumed != nil {
		select {
		case <-resumed:
		case <-ctx.Done():
		}

		g.mu.Lock()
		g.running++
		g.mu.Unlock()
	}
	return context.WithValue(ctx, lateKey{}, true)
}

// Exit notes the end of a late call.
func (g *Gate) Exit() {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.running--; g.running == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Pause holds further calls back until Resume. It blocks until no late call runs, or ctx ends. After
// Resume it does nothing, because a second stop may follow the first.
func (g *Gate) Pause(ctx context.Context) {
	g.mu.Lock()
	if g.over {
		g.mu.Unlock()
		return
	}
	if g.resumed == nil {
		g.resumed = make(chan struct{})
	}
	if g.running > 0 && g.idle == nil {
		g.idle = make(chan struct{})
	}
	idle := g.idle
	g.mu.Unlock()

	if idle != nil {
		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
}

// Resume lets the calls proceed.
func (g *Gate) Resume() {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.over = true
	if g.resumed != nil {
		close(g.resumed)
		g.resumed = nil
	}
}
