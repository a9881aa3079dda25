package consensus

import "time"

// Each entry deletes a limited number of expired keys (S17), and an idle leader proposes one such
// entry per tick. If expired keys remain, the leader adds sweeps, which are entries without
// commands.

const (
	// sweepPause is the time budgeted for each sweep. It leaves most of the Raft loop's time to
	// other work.
	sweepPause = 3 * time.Millisecond
	// sweepShare limits the sweeps that share an fsync with commands: one sweep for each 10 ms that
	// an fsync usually takes. The commands' callers also wait for these sweeps. A sweep takes about
	// 1 ms, so the callers wait about a tenth longer.
	sweepShare = 10 * time.Millisecond
	// slowSweepTime is how long the leader adds no sweeps after a condition on a prefix.
	slowSweepTime = time.Hour
)

// noteHistoryRead stops the leader from adding sweeps for slowSweepTime. It is called after a
// transaction has checked that a prefix is unchanged since some revision. That check fails once the
// revision has left the history, and sweeps can overwrite a history of the default size in 50 ms. So
// a program that takes longer from its read to its commit would fail until all expired keys are gone.
func (m *member) noteHistoryRead() { m.slowSweepEnd = m.now + slowSweepTime }

// sweepRoom returns how many sweeps may be added to the entries in flight.
func (l *leader) sweepRoom() int {
	if due, ok := l.machine.NextExpiry(); !ok || due > l.machine.Time() || l.now < l.slowSweepEnd {
		return 0
	}
	return max(0, entriesPerRoundTrip-l.inFlight)
}

// sweepDelay is proposeDelay for a sweep. The leader must have been idle for longer than a commit
// takes, so that writes that follow each other never wait for the fsync of a sweep.
func (l *leader) sweepDelay() (time.Duration, bool) {
	if l.sweepRoom() == 0 {
		return 0, false
	}
	idle := l.clock() - max(l.proposedAt, l.appliedAt)
	return max(0, max(sweepPause, 2*l.syncs.usual(l.now))-idle), true
}

func (l *leader) isSweepDue() bool {
	delay, ok := l.sweepDelay()
	return ok && delay == 0
}

// extraSweeps returns how many sweeps share the fsync of the next entry. A slow disk has few fsyncs,
// so each must delete more keys.
func (l *leader) extraSweeps(hasCommands bool) int {
	each := sweepPause
	if hasCommands {
		each = sweepShare
	}
	return max(0, min(int(l.syncs.usual(l.now)/each), l.sweepRoom()-1))
}
