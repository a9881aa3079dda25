package main

import (
	"fmt"

	"github.com/kith-go/kith/bench/harness"
)

// The operations.
const (
	ownLock = "acquire+release own lock"
	oneLock = "handovers of one lock"
)

// caseGroup is a set of cases that differ only in the system and the number of callers.
type caseGroup struct {
	op      string
	at      harness.Variant
	callers []int
}

func grid(o *options) []caseGroup {
	return []caseGroup{
		{ownLock, harness.Leader, o.callers},
		{ownLock, harness.Follower, o.callers},
		{oneLock, harness.AllNodes, o.lockCallers},
	}
}

// rateName omits the role of the node unless it is a follower.
func rateName(m harness.Case, path string) string {
	if m.Variant == harness.Follower {
		return harness.RateName(m, path)
	}
	return fmt.Sprintf("%s%s c=%d", m.Op, path, m.Callers)
}

// grantsName names the highest number of grants to a caller, divided by the lowest.
func grantsName(lockers int) string {
	return fmt.Sprintf("grants per contender, most/least, c=%d", lockers)
}

// The metrics of failovers.
const (
	holderKilled = "holder killed to next grant"
	bothKilled   = "leader and holder killed to next grant"
	holderSilent = "holder silent to next grant"
	bothSilent   = "leader and holder silent to next grant"

	observerKilled = "observer killed to next grant"
	loadedKilled   = "busy holder killed to next grant"
	loadedWaited   = "busy holders killed that waited for the TTL"
)

// lostSessions names how many sessions of one second have ended on a saturated machine.
const lostSessions = "sessions lost on saturated CPUs"

// groupSize is the number of members in each group.
const groupSize = 10

func memoryName(groups int) string {
	return fmt.Sprintf("memory of %d groups of %d in one server", groups, groupSize)
}

func idleName(groups int) string {
	return fmt.Sprintf("idle CPU of the three servers with %d groups of %d", groups, groupSize)
}

func leaveName(groups int) string {
	return fmt.Sprintf("one leave with %d groups of %d", groups, groupSize)
}
