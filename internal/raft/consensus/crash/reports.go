package crash

import (
	"maps"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Report says that an incarnation of a node has crashed, as seen by one voter.
type Report struct{ Member, Incarnation uint64 }

// Reports holds the crash reports that a leader has received in its term. For each report, it maps
// the voters that sent the report to the tick of arrival. Create it with make.
type Reports map[Report]map[uint64]uint64

// Add records the report of a voter.
func (r Reports) Add(report Report, voter, tick uint64) {
	if r[report] == nil {
		r[report] = make(map[uint64]uint64)
	}
	r[report][voter] = tick
}

// Refute removes the reports about a node that has proved to be alive.
func (r Reports) Refute(id uint64) {
	maps.DeleteFunc(r, func(report Report, _ map[uint64]uint64) bool { return report.Member == id })
}

// Expire removes the reports that are too old to count at this tick.
func (r Reports) Expire(now uint64) {
	maps.DeleteFunc(r, func(_ Report, by map[uint64]uint64) bool {
		maps.DeleteFunc(by, func(_, tick uint64) bool { return now-tick > timeouts.Ticks(timeouts.CrashReport) })
		return len(by) == 0
	})
}

// Proves reports whether a majority of the voters, including the leader itself, has sent a report.
// voters is the total number of voters.
func (r Reports) Proves(report Report, leader uint64, voters int) bool {
	_, seenHere := r[report][leader]
	return seenHere && len(r[report]) > voters/2
}
