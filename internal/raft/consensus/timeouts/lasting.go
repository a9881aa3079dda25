package timeouts

import "time"

// Floor finds the part of a delay that lasts: the first answers after an interruption are slow, too.
// The zero value has seen no delay.
type Floor struct {
	began          time.Duration // the present period, which is half of Lasting
	present        time.Duration // the lowest delay in it
	last, previous time.Duration // and in the two before
}

// Add takes the delay at a time, and returns the lowest one of at least the last Lasting.
func (f *Floor) Add(delay, now time.Duration) time.Duration {
	if now-f.began >= Lasting/2 {
		*f = Floor{began: now, present: delay, last: f.present, previous: f.last}
	}
	f.present = min(f.present, delay)
	return min(f.present, f.last, f.previous)
}
