package timeouts

import "time"

// Floor finds the lasting part of a delay. It filters out peaks, such as the slow first answers
// after an interruption. The zero value has seen no delay.
type Floor struct {
	began          time.Duration // the present period, which is half of Lasting
	present        time.Duration // the lowest delay in it
	last, previous time.Duration // the lowest delays in the two previous periods
}

// Add records the delay at the time now. It returns the lowest delay in a recent period that is at
// least as long as Lasting.
func (f *Floor) Add(delay, now time.Duration) time.Duration {
	if now-f.began >= Lasting/2 {
		*f = Floor{began: now, present: delay, last: f.present, previous: f.last}
	}
	f.present = min(f.present, delay)
	return min(f.present, f.last, f.previous)
}
