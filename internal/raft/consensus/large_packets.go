package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// On a path with a wrong MTU the first large entry or proposal stops the bulk connection, and the
// marks behind it. When the receiver reports that, the sender probes the path with large packets. If
// those are lost too, the link counts as blocked until a probe passes. Meanwhile all voters probe all
// their links: a link that has carried nothing large must not make a voter look better.

const (
	// The pauses after a probe that has failed, and after one that has passed.
	blockedPause = time.Second
	passedPause  = 5 * time.Second
)

// recheck finds out when a blocked link works again.
func (s *links) recheck(p *peer) {
	matters := s.host.leaderID() == s.id || s.host.votes(s.id) && s.host.votes(p.GetRaftId())
	if p.link.blocked = p.link.blocked && matters && s.hears(p); p.link.blocked {
		s.probe(p)
	}
}

// probeAll probes the links to the other voters.
func (s *links) probeAll() {
	for _, id := range s.host.voters() {
		if p := s.host.peer(id); p != nil && p.sendsReports() && s.hears(p) {
			s.probe(p)
		}
	}
}

// probe checks on a new connection whether large packets reach a member, unless it is too early.
func (s *links) probe(p *peer) {
	l := &p.link
	if l.probing || s.now < l.nextProbe || mutation.Bug(mutation.TrustHeartbeats) {
		return
	}

	l.probing, l.competed = true, false
	addr, timeout := p.contact.Addr, timeouts.LargeProbe+5*max(s.timing.response, p.response)
	s.wg.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()

		_, _, err := s.cfg.Dial(ctx, p.Member, addr, link.LargeProbe)
		s.inbox.do(func() { s.probed(p, err) })
	})
}

func (s *links) probed(p *peer, err error) {
	l := &p.link
	was, unsure := l.blocked, s.isUnsure(p)
	switch l.probing = false; {
	case link.FailureOf(err) != link.FailureSilent, !s.hears(p), s.flowsTo(p), l.competed:
		l.blocked = false
	case s.flowsFrom(p) && s.host.lags(): // the answers have waited behind the entries for this node
	default:
		l.blocked = true
	}

	l.nextProbe = s.now + passedPause
	if l.blocked {
		l.nextProbe = s.now + blockedPause
	}

	switch pipes := p.pipes.Load(); {
	case l.blocked && !was:
		s.log.Warn("large packets do not arrive; check the MTU", "to", p.GetName(), "error", err)
		s.probeAll()
		s.sendReports() // so that the others probe before the leader compares
	case !l.blocked && was:
		s.log.Info("large packets arrive again", "to", p.GetName())
	case err == nil && l.gaps > 1 && pipes != nil: // the path works, and this connection does not
		pipes.bulk.Renew()
	case unsure: // the member counts this link again only after a report without Unsure
		s.sendReport(p)
	}
}

// isUnsure reports whether a probe is under way that does not just repeat a recent one.
func (s *links) isUnsure(p *peer) bool {
	return p.link.probing && (p.link.nextProbe == 0 || s.now-p.link.nextProbe > passedPause)
}

// probeLead returns how much earlier than the other voters this node may have found a blocked link.
// They probe their own links when its report has arrived.
func (s *links) probeLead() time.Duration {
	if len(s.blockedVoters()) == 0 {
		return 0
	}
	return s.timing.response
}

// flowsFrom reports whether much has just arrived from a member.
func (s *links) flowsFrom(p *peer) bool {
	return p.link.flowed != 0 && s.now-p.link.flowed < timeouts.MarkSilence
}

// flowsTo reports whether a member has just reported the same of this node.
func (s *links) flowsTo(p *peer) bool {
	return p.link.report.Flowing && s.now-p.link.reportedAt < timeouts.Stale
}

// isIsolated reports whether this voter's large packets are lost, and it reaches no majority.
func (s *links) isIsolated() bool {
	return len(s.blockedVoters()) > 0 && !s.isMajority(s.count(s.mayReach))
}

// blockedVoters returns the Raft IDs of the voters that this node's large packets do not reach.
func (s *links) blockedVoters() (blocked []uint64) {
	for _, id := range s.host.voters() {
		if p := s.host.peer(id); p != nil && p.link.blocked {
			blocked = append(blocked, id)
		}
	}
	return blocked
}

// describeBlocked returns "" unless lost packets keep this voter from the leader or a majority.
func (s *links) describeBlocked() string {
	ids := s.blockedVoters()
	if len(ids) == 0 || !slices.Contains(ids, s.host.leaderID()) && !s.isIsolated() {
		return ""
	}

	var blocked []string
	for _, id := range ids {
		blocked = append(blocked, s.host.name(id))
	}
	slices.Sort(blocked)
	return fmt.Sprintf("large packets from this node to %s are lost, and small ones arrive: "+
		"check the MTU of that path", strings.Join(blocked, ", "))
}
