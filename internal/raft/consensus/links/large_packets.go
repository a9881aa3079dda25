package links

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// The bulk connection between two members carries entries and proposals. Voters also regularly send
// numbered frames on it, called marks. On a path with a wrong MTU, the first large entry or
// proposal stalls that connection, and later marks do not arrive. When the receiver reports missing
// marks, the sender probes the path with large packets. If these packets are lost too, the link
// counts as blocked until a probe succeeds.
//
// While any link is blocked, all voters probe all their links. Otherwise a voter would look like a
// better leader merely because its links have not carried large packets yet.

const (
	// blockedPause is the time until the next probe if the link is blocked. passedPause applies if
	// the link is not blocked.
	blockedPause = time.Second
	passedPause  = 5 * time.Second
)

// recheck probes a blocked link again, to find out when the link is repaired.
func (s *Monitor) recheck(p *Link) {
	matters := s.roles.Leader == s.id || s.roles.votes(s.id) && s.roles.votes(p.GetRaftId())
	if p.blocked = p.blocked && matters && s.Hears(p); p.blocked {
		s.Probe(p)
	}
}

// probeAll probes the links to the other voters.
func (s *Monitor) probeAll() {
	for _, id := range s.roles.Voters {
		if p := s.host.Link(id); p != nil && p.sendsReports() && s.Hears(p) {
			s.Probe(p)
		}
	}
}

// retryBlocked probes the blocked links at once, because another link has been repaired. Otherwise
// the first voter to notice the repair would reach more voters than the leader does, and so would
// look like a better leader.
func (s *Monitor) retryBlocked() {
	for _, id := range s.blockedVoters() {
		s.beginProbe(s.host.Link(id))
	}
}

// Probe uses a new connection to check whether large packets reach a member. It does nothing while
// a probe is under way, or during the pause after a probe.
func (s *Monitor) Probe(p *Link) {
	if !p.probing && s.now >= p.nextProbe && !mutation.Bug(mutation.TrustHeartbeats) {
		s.beginProbe(p)
	}
}

func (s *Monitor) beginProbe(p *Link) {
	p.probes++
	p.probing, p.competed = true, false

	probe := p.probes
	s.host.ProbeLarge(p.GetRaftId(), func(err error, lagging bool) {
		if probe == p.probes || err == nil && p.blocked {
			s.probed(p, err, lagging)
		}
	})
}

func (s *Monitor) probed(p *Link, err error, lagging bool) {
	was, unsure := p.blocked, s.isUnsure(p)
	switch p.probing = false; {
	case link.FailureOf(err) != link.FailureSilent, !s.Hears(p), s.FlowsTo(p), p.competed:
		p.blocked = false
	case s.FlowsFrom(p) && lagging: // not blocked: the probe's answers were delayed by incoming entries
	default:
		p.blocked = true
	}

	p.nextProbe = s.now + passedPause
	if p.blocked {
		p.nextProbe = s.now + blockedPause
	}

	switch {
	case p.blocked && !was:
		s.log.Warn("large packets do not arrive; check the MTU", "to", p.GetName(), "error", err)
		s.probeAll()
		s.sendReports() // makes the other voters probe before the leader compares Report.Reach
	case !p.blocked && was:
		s.log.Info("large packets arrive again", "to", p.GetName())
		s.retryBlocked()
		s.SendReport(p)
	case err == nil && p.gaps > 1: // the path works but marks are missing, so the bulk connection is stuck
		p.RenewBulk()
	case unsure: // the member leaves this link out of its Reach until it gets a report without Unsure
		s.SendReport(p)
	}
}

// isUnsure reports whether a probe is under way on a link that has no recent result from an earlier
// probe.
func (s *Monitor) isUnsure(p *Link) bool {
	return p.probing && (p.nextProbe == 0 || s.now-p.nextProbe > passedPause)
}

// ProbeLead returns how far this node may be ahead of the other voters in finding a blocked link.
// It can be ahead because the others probe their own links only after its report has arrived.
func (s *Monitor) ProbeLead() time.Duration {
	if len(s.blockedVoters()) == 0 {
		return 0
	}
	return s.host.Response()
}

// FlowsFrom reports whether at least FlowingBytes have just arrived from a member.
func (s *Monitor) FlowsFrom(p *Link) bool {
	return p.flowed != 0 && s.now-p.flowed < timeouts.MarkSilence
}

// FlowsTo reports whether a member has just reported that it has received at least FlowingBytes
// from this node.
func (s *Monitor) FlowsTo(p *Link) bool {
	return p.report.Flowing && s.now-p.reportedAt < timeouts.Stale
}

// IsIsolated reports whether this voter's large packets are lost, and it reaches no majority.
func (s *Monitor) IsIsolated() bool {
	return len(s.blockedVoters()) > 0 && !s.IsMajority(s.Count(s.MayReach))
}

// blockedVoters returns the Raft IDs of the voters that this node's large packets do not reach.
func (s *Monitor) blockedVoters() (blocked []uint64) {
	for _, id := range s.roles.Voters {
		if p := s.host.Link(id); p != nil && p.blocked {
			blocked = append(blocked, id)
		}
	}
	return blocked
}

// DescribeBlocked describes the problem if lost large packets cut this voter off from the leader or
// from a majority. Otherwise it returns "".
func (s *Monitor) DescribeBlocked() string {
	ids := s.blockedVoters()
	if len(ids) == 0 || !slices.Contains(ids, s.roles.Leader) && !s.IsIsolated() {
		return ""
	}

	var blocked []string
	for _, id := range ids {
		blocked = append(blocked, s.roles.name(id))
	}
	slices.Sort(blocked)
	return fmt.Sprintf("large packets from this node to %s are lost, and small ones arrive: "+
		"check the MTU of that path", strings.Join(blocked, ", "))
}
