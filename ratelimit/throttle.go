package ratelimit

import (
	"math"
	"sync/atomic"
	"time"
)

// logInterval is the shortest time between two warnings of one kind.
const logInterval = 10 * time.Second

// throttle bounds the rate of a warning. If the logger blocks, it delays only one call.
type throttle struct {
	events atomic.Int64              // since the last warning
	next   atomic.Pointer[time.Time] // when a warning is due; nil before the first
}

// do records an event. If a warning is due, it calls log with the number of events since the last
// warning.
func (t *throttle) do(log func(events int64)) {
	t.events.Add(1)

	now, next := time.Now(), t.next.Load()
	if next != nil && now.Before(*next) || !t.next.CompareAndSwap(next, new(now.Add(math.MaxInt64))) {
		return
	}
	log(t.events.Swap(0))
	t.next.Store(new(time.Now().Add(logInterval)))
}
