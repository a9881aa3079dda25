package shard

import (
	"time"

	"github.com/kith-go/kith/shard/internal/plan"
)

// Each step of a localMember that waits for a time returns it as wake, and otherwise the zero time.
// localMember.run sets one timer, for the earliest.

// passed reports whether it is t or later.
func passed(t time.Time) bool { return !time.Now().Before(t) }

// extend is plan.Extend for a time-out that allows for late nodes on so many hops. Unless the
// time-out is over, the caller must ask again at next.
func (m *Manager) extend(end time.Time, hops int) (next time.Time, over bool) {
	now := time.Now()
	if now.Before(end) { // saves asking the meter
		return end, false
	}

	next = plan.Extend(end, m.late.Allow(0, hops), now)
	return next, !now.Before(next)
}
