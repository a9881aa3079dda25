package proposal

const (
	// overdueTicks is how long commands may go without any result: five seconds, plus the time that
	// the largest batch takes at slowBytesPerTick.
	overdueTicks     = 5 * minRetryTicks
	slowBytesPerTick = (64 << 10) / minRetryTicks
)

// silence is a period in which commands were pending, but none got a result. The period continues
// when callers abandon their calls and retry.
type silence struct {
	since   uint64 // tick, 0 if there is none
	pending uint64 // the last tick at which a call was pending
	largest int    // bytes of a batch
}

// Overdue returns for how many ticks no command has had a result, or 0 if that time is still within
// the limit. The Raft loop calls it on each tick.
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

// NewLeader restarts the time limit for the pending commands.
func (p *Pending) NewLeader() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silence.since = 0
}
