// Package admit divides an agent's capacity among its HTTP clients. A [Gate] makes the clients take
// turns, and [Shares] limits the requests that each client has in progress. Both read the client
// from the context; see package fair.
package admit

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/outcome"
)

var errNoTurn = fmt.Errorf("%w: too many earlier requests are still in progress", outcome.ErrOverloaded)

// Gate admits work while less than its capacity is in use. The clients that wait take turns. It is
// safe for concurrent use.
type Gate struct {
	counts          *usage.Queue
	capacity, burst int64

	mu     sync.Mutex
	free   int64   // negative after admitting work larger than the free capacity
	demand int64   // all work that waits or is admitted
	excess int64   // admitted work that was not taken from free
	turns  []*lane // in the order of their turns; no lane is empty
}

// lane has the waiters of one client, the oldest first.
type lane struct {
	client  string
	waiters []*waiter
}

type waiter struct {
	size     int64
	admitted chan struct{}
}

// NewGate returns a gate that reports to counts.
func NewGate(capacity int64, counts *usage.Queue) *Gate {
	return &Gate{counts: counts, capacity: capacity, free: capacity}
}

// AllowBurst makes the gate refuse nothing while the total of waiting and admitted work is within
// size. Work that has waited for its whole patience is then admitted out of turn. The gate may be
// full only because of a burst or an outage, so the work may still succeed, or fail with the real
// cause. AllowBurst returns g. Call it before g is used.
func (g *Gate) AllowBurst(size int64) *Gate {
	g.burst = size
	return g
}

// Enter blocks until work of this size is admitted; the caller must then call Leave. It fails with
// the cause of ctx, or after patience with ErrOverloaded; see AllowBurst.
func (g *Gate) Enter(ctx context.Context, size int64, patience time.Duration) error {
	g.mu.Lock()
	g.demand += size
	if g.free > 0 { // free capacity means that no work is waiting
		g.free -= size
		g.mu.Unlock()
		g.counts.Admitted.Add(1)
		return nil
	}

	w, client := &waiter{size, make(chan struct{})}, fair.Client(ctx)
	i := slices.IndexFunc(g.turns, func(l *lane) bool { return l.client == client })
	if i < 0 {
		i, g.turns = len(g.turns), append(g.turns, &lane{client: client})
	}
	l := g.turns[i]
	l.waiters = append(l.waiters, w)
	g.mu.Unlock()

	err := g.await(ctx, l, w, time.After(patience))
	if err == nil {
		g.counts.Admitted.Add(1)
	}
	return err
}

// resumed is the client name under which Resume queues work. No header can contain it.
const resumed = "\x00"

// Resume is Enter for the next part of work that was admitted before. It goes ahead of new work, so
// that some work finishes in time, however much new work arrives.
func (g *Gate) Resume(ctx context.Context, size int64) error {
	w := &waiter{size, make(chan struct{})}
	l := &lane{resumed, []*waiter{w}}

	g.mu.Lock()
	g.demand += size
	i := 0
	for i < len(g.turns) && g.turns[i].client == resumed {
		i++
	}
	g.turns = slices.Insert(g.turns, i, l)
	g.admit()
	g.mu.Unlock()

	return g.await(ctx, l, w, nil)
}

// Leave ends work of this size.
func (g *Gate) Leave(size int64) {
	g.mu.Lock()
	defer g.mu.Unlock()

	// Only half of the freed size repays the excess, so that the other clients keep getting turns.
	repaid := min(g.excess, max((size+1)/2, g.free+size-g.capacity))
	g.demand -= size
	g.excess -= repaid
	g.free += size - repaid
	g.admit()
}

// admit admits waiters while there is room. The caller holds mu.
func (g *Gate) admit() {
	for g.free > 0 && len(g.turns) > 0 {
		l := g.turns[0]
		g.free -= l.waiters[0].size
		close(l.waiters[0].admitted)

		g.turns, l.waiters = g.turns[1:], l.waiters[1:]
		if len(l.waiters) > 0 {
			g.turns = append(g.turns, l)
		}
	}
}

func (g *Gate) await(ctx context.Context, l *lane, w *waiter, timeout <-chan time.Time) error {
	began := time.Now()
	g.counts.Waiting.Add(1)
	defer g.counts.Waiting.Add(-1)

	select {
	case <-w.admitted:
	case <-ctx.Done():
		if g.withdraw(l, w, -1) {
			g.counts.Dropped.Add(1)
			return context.Cause(ctx)
		}
	case <-timeout:
		if g.withdraw(l, w, g.burst) {
			g.counts.Refused.Add(1)
			return errNoTurn
		}
	}

	g.counts.WaitTime.Add(int64(time.Since(began)))
	return nil
}

// withdraw removes w from its lane. It returns false if w was admitted meanwhile, or is
// admitted now because the demand is within burst.
func (g *Gate) withdraw(l *lane, w *waiter, burst int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(l.waiters, w)
	if i < 0 {
		return false
	}

	if l.waiters = slices.Delete(l.waiters, i, i+1); len(l.waiters) == 0 {
		g.turns = slices.DeleteFunc(g.turns, func(other *lane) bool { return other == l })
	}

	if g.demand <= burst {
		g.excess += w.size
		return false
	}
	g.demand -= w.size
	return true
}
