package consensus

import (
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// crashReport says that an incarnation of a member has crashed, as seen by one voter.
type crashReport struct{ Member, Incarnation uint64 }

// crashReports are those that a leader has received in its term: for each report the voters that
// sent it, and the tick.
type crashReports map[crashReport]map[uint64]uint64

// crashReported takes a report on the leader.
func (l *leader) crashReported(voter uint64, report crashReport) {
	if l.member.ignoresRefusals() || voter == report.Member || !slices.Contains(l.conf.GetVoters(), voter) {
		return
	}
	if l.crashes[report] == nil {
		l.crashes[report] = make(map[uint64]uint64)
	}
	l.crashes[report][voter] = l.tick
	l.endCrashedSessions(report.Member)
}

// crashRefuted removes the reports about a node that has proved to be alive.
func (l *leader) crashRefuted(id uint64) {
	maps.DeleteFunc(l.crashes, func(report crashReport, _ map[uint64]uint64) bool { return report.Member == id })
}

// forgetCrashReports removes those that are too old to count.
func (l *leader) forgetCrashReports() {
	maps.DeleteFunc(l.crashes, func(_ crashReport, by map[uint64]uint64) bool {
		maps.DeleteFunc(by, func(_, tick uint64) bool { return l.tick-tick > timeouts.Ticks(timeouts.CrashReport) })
		return len(by) == 0
	})
}

// endCrashedSessions ends the sessions of a member if the reports suffice.
//
// The sessions belong to the incarnation in which the member is registered, and the reports must be
// about exactly that one: wall clocks do not show which of two others is the later one. If a member
// is registered in another incarnation than the one that others met, because its clock was set
// back, its sessions time out.
func (l *leader) endCrashedSessions(id uint64) {
	if !l.termCommitted {
		return
	}
	by := l.crashes[crashReport{id, l.machine.Incarnation(id)}]
	if _, seenHere := by[l.id]; !seenHere || len(by) <= len(l.conf.GetVoters())/2 || len(l.conf.GetVotersOutgoing()) > 0 {
		return
	}

	l.leases.Track(l.machine, l.clock())
	ended := false
	for s := range l.machine.SessionsOf(id) {
		if l.leases.End(s.ID, "its process has died: connections to it are refused") {
			l.log.Info("session of a crashed node ended", "node", l.machine.NodeName(id), "session", s.ID, "reports", len(by))
			ended = true
		}
	}

	if ended {
		l.proposeEntry(nil)
	}
}
