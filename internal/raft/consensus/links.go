package consensus

import (
	"encoding/binary"
	"fmt"
	"maps"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// linkSilence is how long a member may be silent before its link counts as broken. It grows
	// with Raft's ticks where a majority is slow.
	linkSilence = 1250 * time.Millisecond
	// freshReport is the age up to which a report proves a link. It is less than linkSilence and
	// does not grow, so no voter seems to reach a dead member that the leader has given up.
	freshReport = time.Second
	// markSilence is how long reports may arrive without marks before this node reports a gap.
	markSilence = 3 * reportInterval
	// complaintAge is how long the report of a stranded node counts. Observers send one per second.
	complaintAge = 1500 * time.Millisecond
	// busyBytes is more than the beats of an idle connection add up to between two reports.
	busyBytes = 1 << 10
	// flowingBytes is more than arrives between two reports while large packets are lost.
	flowingBytes = 4 << 10
)

// links is what a member knows about its links to other nodes, from reports (report.go). Its state
// is in their peerLinks. It belongs to the Raft loop.
type links struct {
	*core
	member *member

	// now is the time for which the Raft loop has run, at the last tick. It skips the loop's long
	// pauses, during which other nodes were not silent but unheard. All times here are of it.
	now        time.Duration
	ticked     time.Duration // by the replica's clock
	paused     time.Duration // when the last long pause was skipped
	reported   time.Duration // when the last reports were sent
	leaderSeen time.Duration // when there last was a leader

	// stranded has the time of the last report of each node without a vote and without a leader.
	stranded map[uint64]time.Duration
}

// peerLink is the link to one member. Apart from arrivals it belongs to the Raft loop.
type peerLink struct {
	arrivals arrivals

	report      report // the latest
	reportedAt  time.Duration
	incarnation uint64 // of the process that has sent it, 0 before the first
	// unlinked and gaps count the consecutive reports without Linked, and with Gap.
	unlinked, gaps int

	heard     time.Duration // a message or report, or much on the bulk connection
	bulkHeard time.Duration // a mark, or much on the bulk connection
	flowed    time.Duration // flowingBytes, 0 if they never have
	// bytes and lastMark are those of arrivals at the last look.
	bytes, lastMark uint64
	marksSent       uint64

	// blocked: a large probe has failed, although the member is heard; see large_packets.go.
	blocked, probing bool
	nextProbe        time.Duration
}

// sendsReports reports whether the member's process is known to be of a release that sends them.
func (p *peer) sendsReports() bool { return p.link.incarnation != 0 && p.link.incarnation == p.newest }

// patience returns how long a member may be silent.
func (s *links) patience() time.Duration {
	return linkSilence * time.Duration(s.member.timing.ratio(s.tick, false))
}

// hears reports whether a member has shown recently that it works.
func (s *links) hears(p *peer) bool { return s.now-p.link.heard < s.patience() }

// mayReach reports whether the link to a voter works in both directions, or is not known to fail.
func (s *links) mayReach(p *peer) bool {
	return s.hears(p) && !p.link.blocked && (!p.sendsReports() || p.link.report.Linked)
}

// surelyReaches reports whether a fresh report shows that the link to a voter works.
func (s *links) surelyReaches(p *peer) bool {
	return p.sendsReports() && s.now-p.link.reportedAt < freshReport && !p.link.probing && s.mayReach(p)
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
	switch {
	case !p.pipes.Load().up(), s.lead == raft.None && p.link.heard <= s.leaderSeen:
		return false
	case p.sendsReports() && s.votes(s.id) && s.votes(p.GetRaftId()):
		// One report without Linked is normal after a start.
		return s.hears(p) && !p.link.blocked && p.link.unlinked < 2
	case s.lead == s.id:
		return s.hears(p)
	}
	return true
}

// isUnheard reports whether the leader keeps reporting that it has no link to this node. After a
// pause of this node's Raft loop that says nothing about the network.
func (s *links) isUnheard() bool {
	p := s.member.peer(s.lead)
	return p != nil && p.link.unlinked > 1 && s.now-p.link.reportedAt < freshReport && s.now-s.paused > linkSilence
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

func (s *links) onTick() {
	clock := s.clock()
	elapsed := clock - s.ticked
	s.now, s.ticked = s.now+min(elapsed, reportInterval), clock
	if elapsed > reportInterval {
		s.paused = s.now
	}
	if s.lead != raft.None {
		s.leaderSeen = s.now
	}

	if s.now-s.reported >= reportInterval-tickInterval/2 {
		s.reported = s.now
		s.sendReports()
		s.forgetSilentLeader()
	}
}

func (s *links) sendReports() {
	maps.DeleteFunc(s.stranded, func(_ uint64, at time.Duration) bool { return s.now-at > complaintAge })

	votes := s.votes(s.id)
	complains := !votes && (s.isStranded() || s.isUnheard() || s.writesOverdue())
	for id, p := range *s.member.peers.Load() {
		s.lookAtArrivals(&p.link)
		if votes && s.votes(id) {
			s.sendMark(p)
			s.sendReport(p)
			s.recheck(p)
			continue
		}

		p.link.blocked = false
		if complains && s.votes(id) {
			s.sendReport(p)
		}
	}

	s.isolated.Store(len(s.blockedVoters()) > 0 && !s.isMajority(s.count(s.mayReach)))
	s.member.ifLeading((*leader).reportToLearners)
}

func (s *links) lookAtArrivals(l *peerLink) {
	bytes, lastMark := l.arrivals.bytes.Load(), l.arrivals.lastMark.Load()
	if bytes-l.bytes >= busyBytes {
		l.heard, l.bulkHeard = s.now, s.now
	}
	if bytes-l.bytes >= flowingBytes {
		l.flowed = s.now
	}
	if lastMark != l.lastMark {
		l.bulkHeard = s.now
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
	l := &to.link
	r := report{
		Committed:     s.applied,
		Configuration: s.machine.Cluster().GetConfiguration().GetIndex(),
		Linked:        s.hears(to) && !l.blocked,
	}

	if s.votes(s.id) {
		r.Stranded, r.Reach = uint32(len(s.stranded)), uint8(max(1, s.count(s.surelyReaches)))
		r.Flowing, r.Blocked = s.flowsFrom(to), len(s.blockedVoters()) > 0
		r.Gap = l.arrivals.skipped.Swap(false) || l.reportedAt-l.bulkHeard >= markSilence
	} else {
		r.Gap = s.writesOverdue()
		if s.isStranded() || s.isUnheard() {
			r.Stranded = 1
		}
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

	isNew := !p.sendsReports() || !s.hears(p)
	p.link.record(r, p.newest, s.now)
	switch {
	case !s.votes(s.id):
	case r.Reach == 0: // it takes itself for a learner, and needs an answer to know of the link
		s.takeComplaint(from, r)
		s.sendReport(p)
	case !s.votes(from):
	case isNew: // it need not wait for the next report to learn that it is heard
		p.link.bulkHeard = s.now
		s.sendReport(p)
	default:
		if r.Gap && r.Linked {
			s.probe(p)
		}
		if r.Blocked {
			s.probeAll()
		}
		s.member.moves.update(r.Stranded > 0 || len(s.stranded) > 0, s.now)
		s.member.ifLeading(func(l *leader) { l.compareReach(p) })
	}
}

func (l *peerLink) record(r report, incarnation uint64, now time.Duration) {
	l.report, l.incarnation, l.reportedAt, l.heard = r, incarnation, now, now
	if l.unlinked++; r.Linked {
		l.unlinked = 0
	}
	if l.gaps++; !r.Gap {
		l.gaps = 0
	}
}

// takeComplaint takes the report of a node that has no vote and cannot use the leader.
func (s *links) takeComplaint(from uint64, r report) {
	if r.Stranded > 0 && r.Linked {
		s.stranded[from] = s.now
	}

	// If the fault is the leader's, large packets from this node are lost too.
	if leader := s.member.peer(s.lead); r.Gap && leader != nil && leader.sendsReports() {
		s.probe(leader)
	}
}

// forgetSilentLeader gives a learner the time-out that Raft has only for voters.
func (s *links) forgetSilentLeader() {
	p := s.member.peer(s.lead)
	if p == nil || s.votes(s.id) {
		return
	}

	if s.now-p.link.heard > s.patience()+2*pacedHeartbeatTicks*tickInterval {
		s.member.history.lost = p.GetName() + " did not answer"
		_ = s.member.node.ForgetLeader() // fails only for messages of other nodes
	}
}
