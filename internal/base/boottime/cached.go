package boottime

import (
	"sync/atomic"
	"time"
)

// maxAge is how long a cachedClock relies on one reading, and so the most that it can lag.
const maxAge = time.Millisecond

// cachedClock follows a clock whose readings cost a system call, cheaply enough for an inner loop.
// That clock is Go's monotonic clock plus an offset, which grows only in a suspend. A suspend also
// moves the wall clock, so the offset is valid while the wall clock has hardly moved.
type cachedClock struct {
	exact func() time.Duration
	cheap func() (wall, monotonic time.Duration)

	offset atomic.Int64 // the highest measured offset; no measurement is too high
	readAt atomic.Int64 // the wall clock before the last reading
}

func newCachedClock(exact func() time.Duration) *cachedClock {
	start := time.Now()
	return &cachedClock{exact: exact, cheap: func() (wall, monotonic time.Duration) {
		now := time.Now()
		return time.Duration(now.UnixNano()), now.Sub(start)
	}}
}

// now never goes back, and is never ahead of the exact clock. It is safe for concurrent use.
func (c *cachedClock) now() time.Duration {
	wall, monotonic := c.cheap()
	if age := wall - time.Duration(c.readAt.Load()); age < 0 || age >= maxAge {
		exact := c.exact()
		_, monotonic = c.cheap()

		offset := int64(exact - monotonic)
		for before := c.offset.Load(); before < offset && !c.offset.CompareAndSwap(before, offset); {
			before = c.offset.Load()
		}
		c.readAt.Store(int64(wall))
	}
	return monotonic + time.Duration(c.offset.Load())
}
