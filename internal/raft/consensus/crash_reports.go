package consensus

import (
	"slices"

	"github.com/kith-go/kith/internal/raft/consensus/crash"
)

// crashReported records a voter's crash report on the leader.
func (l *leader) crashReported(voter uint64, report crash.Report) {
	if l.ignoresRefusals() || voter == report.Member || !slices.Contains(l.conf.GetVoters(), voter) {
		return
	}
	l.crashes.Add(report, voter, l.tick)
	l.endCrashedSessions(report.Member)
}

// endCrashedSessions ends the sessions of a member if the reports suffice.
//
// The sessions belong to the incarnation in which the member is registered, and the reports must be
// about exactly that incarnation. Wall clocks cannot reliably show which of two incarnations is
// later. If a member's clock was set back, it may be registered in a different incarnation than the
// other nodes have met. Its sessions then time out instead.
func (l *leader) endCrashedSessions(id uint64) {
	if !l.termCommitted {
		return
	}
	report := crash.Report{Member: id, Incarnation: l.machine.Incarnation(id)}
	if !l.crashes.Proves(report, l.id, len(l.conf.GetVoters())) || len(l.conf.GetVotersOutgoing()) > 0 {
		return
	}

	l.leases.Track(l.machine, l.clock())
	ended := false
	for s := range l.machine.SessionsOf(id) {
		if l.leases.End(s.ID, "its process has died: connections to it are refused") {
			l.log.Info("session of a crashed node ended", "node", l.machine.NodeName(id), "session", s.ID, "reports", len(l.crashes[report]))
			ended = true
		}
	}

	if ended {
		l.proposeEntry(nil)
	}
}
