//go:build !linux

package boottime

import "time"

// Clock returns a monotonic clock that starts now. It may stop while the machine is suspended: a holder then notices
// too late that its session has expired, and only fencing tokens protect other systems from what it writes.
func Clock() func() time.Duration { return elapsed() }
