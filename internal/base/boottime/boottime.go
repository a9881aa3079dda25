// Package boottime provides the clock that leases are measured with. Unlike Go's monotonic clock it counts while the
// machine is suspended, so that a lease cannot outlive a suspend (docs/design/safety.md, S11).
package boottime

import "time"

// elapsed returns a clock that starts now and may stop while the machine is suspended.
func elapsed() func() time.Duration {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}
