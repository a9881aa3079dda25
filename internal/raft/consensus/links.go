package consensus

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// silentTicks is how long a member may be silent before its link counts as broken. It grows
	// with Raft's ticks where a majority is slow.
	silentTicks = 25
	// freshReport is the age up to which a report proves a link. It is shorter than silentTicks and
	// does not grow, so no voter seems to reach a dead member that the leader has given up.
	freshReport = time.Second
	// gapTicks is how long reports may arrive without marks before their sender is told.
	gapTicks = uint64(3 * reportInterval / tickInterval)
	// busyBytes is more than the beats of an idle connection add up to between two reports.
	busyBytes = 1 << 10
	// A link is probed every retryTicks while it loses large packets, else every recheckTicks at most.
	recheckTicks = 5 * retryTicks
	// largeProbeTimeout limits a probe, beside five round trips.
	largeProbeTimeout = 2 * time.Second
)

// links is what a member knows about its links to other nodes, from reports (report.go). Its state
// is in their peerLinks. It belongs to the Raft loop.
type links struct {
	*core
	member *member

	// stranded has the tick of the last report of each node without a vote and without a leader.
	stranded map[uint64]uint64
	reported time.Duration // when the last reports were sent
}

// peerLink is the link to one member. Apart from arrivals it belongs to the Raft loop.
type peerLink struct {
	arrivals arrivals

	report      report // the latest
	reportedAt  time.Duration
	incarnation uint64 // of the process that has sent it, 0 before the first
	// unlinked and gaps count the consecutive reports without Linked, and with Gap.
	unlinked, gaps int

	heard     uint64 // the tick of the last report, or at which much has arrived
	bulkHeard uint64 // the tick at which a mark or much has arrived
	// bytes and lastMark are those of arrivals at the last look.
	bytes, lastMark uint64
	marksSent       uint64

	// blocked: a large probe has failed, although the member is heard.
	blocked, probing bool
	nextProbe        uint64 // tick
}

// sendsReports reports whether the member's process is known to be of a release that sends them.
func (p *peer) sendsReports() bool { return p.link.incarnation != 0 && p.link.incarnation == p.newest }

// lastHeard returns the tick of the member's last message or report.
func (p *peer) lastHeard() uint64 { return max(p.heard, p.link.heard) }

// hears reports whether a member has shown recently that it works.
func (s *links) hears(p *peer) bool {
	return p.lastHeard()+s.patience() > s.tick
}

// patience returns for how many ticks a member may be silent.
func (s *links) patience() uint64 { return silentTicks * s.member.timing.ratio(s.tick, false) }

// mayReach reports whether the link to a voter works in both directions, or is not known to fail.
func (s *links) mayReach(p *peer) bool {
	return s.hears(p) && !p.link.blocked && (!p.sendsReports() || p.link.report.Linked)
}

// surelyReaches reports whether a fresh report shows that the link to a voter works.
func (s *links) surelyReaches(p *peer) bool {
	return p.sendsReports() && s.clock()-p.link.reportedAt < freshReport && s.mayReach(p)
}

// count returns the number of voters that match. This node always does.
func (s *links) count(match func(*peer) bool) (n int) {
	for _, id := range s.conf.GetVoters() {
		if p := s.member.peer(id); id == s.id || p != nil && match(p) {
			n++
		}
	}
	return n
}

func (s *links) isMajority(voters int) bool { return 2*voters > len(s.conf.GetVoters()) }

// answers reports whether a member counts as connected in the status.
func (s *links) answers(p *peer) bool {
	id := p.GetRaftId()
	switch {
	case !p.pipes.Load().up(), s.lead == raft.None && p.lastHeard() <= s.leaderLost:
		return false
	case p.sendsReports() && s.votes(s.id) && s.votes(id):
		// One report without Linked is normal after a start.
		return s.hears(p) && !p.link.blocked && p.link.unlinked < 2
	case s.lead == s.id:
		return s.hears(p)
	}
	return true
}

// isUnheard reports whether the leader keeps reporting that it has no link to this node.
func (s *links) isUnheard() bool {
	p := s.member.peer(s.lead)
	return p != nil && p.link.unlinked > 1 && s.clock()-p.link.reportedAt < freshReport
}

// onTick sends the reports that are due.
func (s *links) onTick() {
	now := s.clock()
	if now-s.reported < reportInterval-tickInterval/2 {
		return
	}
	s.reported = now
	maps.DeleteFunc(s.stranded, func(_, at uint64) bool { return s.tick-at > gapTicks })

	votes := s.votes(s.id)
	complains := !votes && (s.isStranded() || s.isUnheard() || s.writesOverdue())
	for id, p := range *s.member.peers.Load() {
		s.lookAtArrivals(p)
		switch {
		case !s.votes(id):
			p.link.blocked = false
		case votes:
			s.sendMark(p)
			s.sendReport(p)
			s.recheck(p)
		case complains:
			s.sendReport(p)
		}
	}
	s.member.ifLeading((*leader).reportToLearners)
}

func (s *links) lookAtArrivals(p *peer) {
	l := &p.link
	bytes, lastMark := l.arrivals.bytes.Load(), l.arrivals.lastMark.Load()
	if bytes-l.bytes >= busyBytes {
		l.heard, l.bulkHeard = s.tick, s.tick
	}
	if lastMark != l.lastMark {
		l.bulkHeard = s.tick
	}
	l.bytes, l.lastMark = bytes, lastMark
}

func (s *links) sendMark(to *peer) {
	to.link.marksSent++
	if p := to.pipes.Load(); p != nil {
		p.bulk.Send(link.KindMark, binary.AppendUvarint(nil, to.link.marksSent))
	}
}

func (s *links) sendReport(to *peer) {
	r := report{
		Committed:     s.applied,
		Configuration: s.machine.Cluster().GetConfiguration().GetIndex(),
		Linked:        s.hears(to) && !to.link.blocked,
	}

	if s.votes(s.id) {
		r.Stranded, r.Reach = uint32(len(s.stranded)), uint8(max(1, s.count(s.surelyReaches)))
		r.Gap = to.link.arrivals.skipped.Swap(false) || to.link.heard >= to.link.bulkHeard+gapTicks
	} else if r.Gap = s.writesOverdue(); s.isStranded() || s.isUnheard() {
		r.Stranded = 1
	}
	to.pipes.Load().send(link.KindReport, encodeValues(r))
}

// takeReport takes the report of a member or an observer.
func (s *links) takeReport(from uint64, r report) {
	if state.IsObserverID(from) {
		s.takeComplaint(from, r)
		return
	}
	p := s.member.peer(from)
	if p == nil {
		return
	}

	l := &p.link
	isNew := !p.sendsReports() || !s.hears(p)
	l.report, l.reportedAt, l.incarnation, l.heard = r, s.clock(), p.newest, s.tick
	if l.unlinked++; r.Linked {
		l.unlinked = 0
	}
	if l.gaps++; !r.Gap {
		l.gaps = 0
	}

	switch {
	case !s.votes(s.id):
	case r.Reach == 0: // it takes itself for a learner, and needs an answer to know of the link
		s.takeComplaint(from, r)
		s.sendReport(p)
	case !s.votes(from):
	case isNew: // it need not wait for the next report to learn that it is heard
		l.bulkHeard = s.tick
		s.sendReport(p)
	default:
		if r.Gap && r.Linked {
			s.probe(p)
		}
		s.member.moves.note(r.Stranded > 0 || len(s.stranded) > 0, s.tick)
		s.member.ifLeading(func(l *leader) { l.compareReach(p) })
	}
}

// takeComplaint takes the report of a node that has no vote and cannot use the leader.
func (s *links) takeComplaint(from uint64, r report) {
	if r.Stranded > 0 && r.Linked {
		s.stranded[from] = s.tick
	}

	// If the fault is the leader's, large packets from this node are lost too.
	if leader := s.member.peer(s.lead); r.Gap && leader != nil && leader.sendsReports() {
		s.probe(leader)
	}
}

// recheck finds out when a blocked link works again.
func (s *links) recheck(p *peer) {
	if p.link.blocked = p.link.blocked && s.hears(p); p.link.blocked {
		s.probe(p)
	}
}

// probe checks on a new connection whether large packets reach a member, unless it is too early.
func (s *links) probe(p *peer) {
	l := &p.link
	if l.probing || s.tick < l.nextProbe || mutation.Bug(mutation.TrustHeartbeats) {
		return
	}

	l.probing = true
	addr, timeout := p.contact.addr, largeProbeTimeout+5*s.member.timing.round()
	s.wg.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, timeout)
		defer cancel()

		_, _, err := s.cfg.Dial(ctx, p.Member, addr, link.LargeProbe)
		s.inbox.do(func() { s.probed(p, err) })
	})
}

func (s *links) probed(p *peer, err error) {
	l := &p.link
	was := l.blocked
	l.probing, l.blocked = false, link.FailureOf(err) == link.FailureSilent && s.hears(p)
	l.nextProbe = s.tick + recheckTicks
	if l.blocked {
		l.nextProbe = s.tick + retryTicks
	}

	switch pipes := p.pipes.Load(); {
	case l.blocked && !was:
		s.log.Warn("large packets do not arrive; check the MTU", "to", p.GetName(), "error", err)
	case !l.blocked && was:
		s.log.Info("large packets arrive again", "to", p.GetName())
	case err == nil && l.gaps > 1 && pipes != nil: // the path works, and this connection does not
		pipes.bulk.Renew()
	}
}

// problem returns "" unless a link keeps this node from working.
func (s *links) problem() string {
	lost := s.describeBlocked()
	if lost == "" && s.isUnheard() {
		return fmt.Sprintf("the leader %s reports that its link to this node does not work: "+
			"check the network between the two", s.name(s.lead))
	}
	return lost
}

// describeBlocked returns "" unless lost packets keep this voter from the leader or a majority.
func (s *links) describeBlocked() string {
	var blocked []string
	severe := false
	for _, id := range s.conf.GetVoters() {
		if p := s.member.peer(id); p != nil && p.link.blocked {
			blocked = append(blocked, s.name(id))
			severe = severe || id == s.lead || !s.isMajority(s.count(s.mayReach))
		}
	}
	if !severe {
		return ""
	}

	slices.Sort(blocked)
	return fmt.Sprintf("large packets from this node to %s are lost, and small ones arrive: "+
		"check the MTU of that path", strings.Join(blocked, ", "))
}

// forgetSilentLeader gives a learner the time-out that Raft has only for voters.
func (s *links) forgetSilentLeader() {
	p := s.member.peer(s.lead)
	if p == nil || s.votes(s.id) {
		return
	}

	if s.tick-p.lastHeard() > s.patience()+2*pacedHeartbeatTicks {
		s.member.history.lost = p.GetName() + " did not answer"
		_ = s.member.node.ForgetLeader() // fails only for messages of other nodes
	}
}
