package late

import (
	"context"
	"time"
)

// maxNoticed is the cluster size up to which the notices of a node reach all others in time. Gossip
// sends them to random members, from an observer to about seven each second.
const maxNoticed = 8

// Pair computes the time-outs of a [Meter] for an exchange with one other node. Use it to detect
// failures: in a small cluster, a late third node does not extend these time-outs.
type Pair struct {
	meter *Meter
	other string
}

// With returns the pair of this node and the node with this name.
func (m *Meter) With(name string) Pair { return Pair{m, name} }

// SetClusterSize records how many nodes run.
func (m *Meter) SetClusterSize(n int) {
	if m != nil {
		m.missesNotices.Store(n > maxNoticed)
	}
}

// Allow is like [Meter.Allow].
func (p Pair) Allow(timeout time.Duration, hops int) time.Duration {
	m := p.meter
	if m == nil || m.missesNotices.Load() {
		return m.Allow(timeout, hops)
	}
	return timeout + time.Duration(hops)*max(m.Peak(), m.stated(p.other))
}

// WithTimeoutCause is like [Meter.WithTimeoutCause].
func (p Pair) WithTimeoutCause(ctx context.Context, timeout time.Duration, hops int, cause error) (context.Context, context.CancelFunc) {
	if p.meter == nil {
		return context.WithTimeoutCause(ctx, timeout, cause)
	}
	return withTimeout(ctx, timeout, func() time.Duration { return p.Allow(timeout, hops) }, cause)
}
