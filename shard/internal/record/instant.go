package record

import "time"

// Instant is a point on the cluster's clock (the agreed time), in milliseconds.
type Instant uint64

// Add returns the instant d after t.
func (t Instant) Add(d time.Duration) Instant { return t + Instant(d.Milliseconds()) }

// Since returns the time from earlier to t, 0 if t comes first.
func (t Instant) Since(earlier Instant) time.Duration {
	return time.Duration(t-min(earlier, t)) * time.Millisecond
}
