package fair

import "time"

// Patience decides from which end a queue is served. Normally the oldest call is next. But in a
// queue that is longer than its callers wait, the oldest is about to give up, and all work would be
// for callers that have gone. Then the newest is next. It needs no deadlines, which HTTP clients do
// not send. The zero value has seen no caller give up.
type Patience struct {
	waited time.Duration // by the caller that gave up
	until  time.Time     // when that is forgotten
}

// GaveUp notes that a caller has left without an answer.
func (p *Patience) GaveUp(arrived, now time.Time) {
	if waited := now.Sub(arrived); waited >= p.waited/2 || now.After(p.until) {
		p.waited, p.until = waited, now.Add(2*waited)
	}
}

// NewestFirst reports whether to pass over the oldest call. One that has waited twice as long as
// those that gave up is patient, and gets its turn.
func (p *Patience) NewestFirst(oldest, now time.Time) bool {
	return now.Before(p.until) && now.Sub(oldest) < 2*p.waited
}
