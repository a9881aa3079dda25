package late

import (
	"context"
	"time"
)

// Allow returns a time-out that allows for the delay of the latest node on each of so many hops.
func (m *Meter) Allow(timeout time.Duration, hops int) time.Duration {
	return timeout + time.Duration(hops)*m.Cluster()
}

// WithTimeout is [context.WithTimeout] with the result of Allow.
func (m *Meter) WithTimeout(ctx context.Context, timeout time.Duration, hops int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, m.Allow(timeout, hops))
}
