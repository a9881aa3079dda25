package planner

import (
	"math"
	"time"
)

const (
	// firstProbation is how long a member must work before it may displace a voter. The probation
	// doubles with each relapse (a failure after a passed probation), up to maxProbation. Once a
	// member has worked for maxProbation, its relapses are forgotten.
	firstProbation = time.Second
	maxProbation   = 10 * time.Minute
	// briefProbation is the longest probation that Ready waits for.
	briefProbation = 4 * time.Second
	// hiccup is the longest interruption that restarts the probation, but does not count as a
	// relapse.
	hiccup = 2 * time.Second
	// unsteadyRelapses is the minimum number of relapses for a member that has recovered twice
	// without a restart. It gives a probation of 64 s. A rolling restart cannot explain such
	// failures, so the member's link or disk is flapping.
	unsteadyRelapses = 6
)

// History records how reliably a member has worked. It keeps a flapping zone from taking votes
// again and again: a member that fails after its probation gets a longer probation, until it no
// longer passes. The zero value describes a member that was never seen to work.
type History struct {
	works       bool
	since       time.Duration // when works last changed
	incarnation uint64
	passed      bool // it has passed the probation, and has not relapsed since
	relapses    int
	down        bool // it has not worked since its last relapse
	recoveries  int  // from a relapse, without a restart
}

// Observe records whether the given incarnation of the member works at the time now.
func (h *History) Observe(now time.Duration, works bool, incarnation uint64) {
	restarted := works && incarnation != h.incarnation
	if h.passed && (restarted || !h.works && now-h.since > hiccup) {
		h.passed, h.down = false, true
		h.relapses++
	}

	if works != h.works || restarted {
		h.works, h.since = works, now
	}
	if !works {
		return
	}

	if h.down && !restarted {
		if h.recoveries++; h.recoveries > 1 {
			h.relapses = max(h.relapses, unsteadyRelapses)
		}
	}

	h.incarnation, h.down = incarnation, false
	h.passed = h.passed || h.Probation(now) == 0
	if now-h.since >= maxProbation {
		h.relapses, h.recoveries = 0, 0
	}
}

// Probation returns how much longer the member must work before it may displace a voter.
func (h *History) Probation(now time.Duration) time.Duration {
	const doublings = 10 // enough to reach maxProbation
	whole := min(firstProbation<<min(h.relapses, doublings), maxProbation)
	if !h.works {
		return whole
	}
	return max(0, whole-(now-h.since))
}

// Unsteady reports whether the member keeps failing without restarts, and has not passed its
// probation since.
func (h *History) Unsteady(now time.Duration) bool { return h.recoveries > 1 && h.Probation(now) > 0 }

// Record is the part of a History that passes to the next leader. It is sent in reports.
type Record struct {
	Incarnation          uint64
	Relapses, Recoveries uint8
	Passed, Down         bool
}

// Record returns the record for the next leader, and false if restarts were the member's only
// failures.
func (h *History) Record() (Record, bool) {
	r := Record{
		Incarnation: h.incarnation,
		Relapses:    uint8(min(h.relapses, math.MaxUint8)),
		Recoveries:  uint8(min(h.recoveries, math.MaxUint8)),
		Passed:      h.passed,
		Down:        h.down,
	}
	return r, h.down || h.recoveries > 0
}

// Resume returns a History that continues r from the time now. A probation begins again.
func (r Record) Resume(now time.Duration) History {
	return History{
		since:       now,
		incarnation: r.Incarnation,
		passed:      r.Passed,
		relapses:    int(r.Relapses),
		down:        r.Down,
		recoveries:  int(r.Recoveries),
	}
}
