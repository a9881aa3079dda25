package shard

import (
	"time"

	"github.com/kith-go/kith/shard/internal/plan"
)

// The steps of a localMember return wake, the time at which they must run again, or the zero time if
// they wait for nothing. localMember.run sets one timer, for the earliest of these times.

// passed reports whether the current time is t or later.
func passed(t time.Time) bool { return !time.Now().Before(t) }

// extend calls plan.Extend with the allowance for busy nodes on the given number of hops. If over is
// false, the caller must call extend again at the time next.
func (m *Manager) extend(end time.Time, hops int) (next time.Time, over bool) {
	now := time.Now()
	if now.Before(end) { // saves asking the meter
		return end, false
	}

	next = plan.Extend(end, m.late.Allow(0, hops), now)
	return next, !now.Before(next)
}
