package replica

import (
	"context"
	"sync/atomic"
	"time"
)

// catchUpTime is how long after a restart stale reads wait for the changes that the node has missed.
const catchUpTime = 300 * time.Millisecond

// CatchUp is a restarted node's single attempt to get the changes that it has missed, before it
// serves stale reads. It is safe for concurrent use.
type CatchUp struct {
	done  chan struct{}
	spent atomic.Pointer[time.Time] // the latest deadline of a caller that has given up
}

type catchUpKey struct{}

// WithCatchUp returns a context for [Replica.Context], in which [CatchUpOf] finds a new CatchUp.
func WithCatchUp(ctx context.Context) (context.Context, *CatchUp) {
	c := &CatchUp{done: make(chan struct{})}
	return context.WithValue(ctx, catchUpKey{}, c), c
}

// Run calls barrier with a context that ends with ctx, or after 300 ms. It must be called once.
func (c *CatchUp) Run(ctx context.Context, barrier func(context.Context)) {
	defer close(c.done)
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	barrier(ctx)
}

// CatchUpOf returns the CatchUp of r's node, or nil if the node has not restarted.
func CatchUpOf(r Replica) *CatchUp {
	c, _ := r.Context().Value(catchUpKey{}).(*CatchUp)
	return c
}

// Await blocks until [CatchUp.Run] has returned, or ctx ends. It uses at most half of the time
// until the deadline of ctx, even if several calls share that deadline. It returns at once if c is
// nil.
func (c *CatchUp) Await(ctx context.Context) {
	if c == nil {
		return
	}
	select {
	case <-c.done:
		return
	default:
	}

	var half <-chan time.Time
	deadline, limited := ctx.Deadline()
	if limited {
		if spent := c.spent.Load(); spent != nil && !deadline.After(*spent) {
			return
		}
		half = time.After(time.Until(deadline) / 2)
	}

	select {
	case <-c.done:
	case <-ctx.Done():
	case <-half:
		c.giveUp(deadline)
	}
}

// giveUp makes later calls of Await return at once, unless their deadline is later than this
// deadline.
func (c *CatchUp) giveUp(deadline time.Time) {
	for {
		spent := c.spent.Load()
		if spent != nil && spent.After(deadline) || c.spent.CompareAndSwap(spent, &deadline) {
			return
		}
	}
}
