package proposal

const (
	// overdueTicks is how long commands may go without any result: five seconds, and the time that
	// the largest batch takes at slowBytesPerTick.
	overdueTicks     = 5 * minRetryTicks
	slowBytesPerTick = (64 << 10) / minRetryTicks
)

// silence is a time in which commands were pending and none had a result. It outlasts calls that are
// abandoned and repeated.
type silence struct {
	since   uint64 // tick, 0 if there is none
	pending uint64 // the last tick at which a call was pending
	largest int    // bytes of a batch
}

// Overdue returns for how many ticks no command has had a result, 0 unless that is too long. The
// Raft loop calls it on each tick.
func (p *Pending) Overdue(now uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()

	s := &p.silence
	switch {
	case len(p.calls)+p.waiting.len() > 0:
		if s.pending = now; s.since == 0 {
			s.since = max(now, 1)
		}
	case now-s.pending > overdueTicks:
		*s = silence{}
	}

	if s.since == 0 || s.pending <= s.since+overdueTicks+uint64(s.largest/slowBytesPerTick) {
		return 0
	}
	return s.pending - s.since
}

// NewLeader gives the pending commands their full time again.
func (p *Pending) NewLeader() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silence.since = 0
}
