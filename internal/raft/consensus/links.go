package consensus

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
)

const (
	// busyBytes is more than the beats of an idle connection add up to between two reports.
	busyBytes = 1 << 10
	// flowingBytes is more than arrives within three reports while large packets are lost.
	flowingBytes = 4 << 10
)

// linkHost is what links may read of their member.
type linkHost interface {
	peer(id uint64) *peer
	allPeers() map[uint64]*peer
	voters() []uint64
	votes(id uint64) bool
	leaderID() uint64
	name(id uint64) string
	lags() bool
	// newReport returns a report without what it says about links.
	newReport() report
}

// links is what a member knows about its links to other nodes, from reports (report.go). Its state
// is in their peerLinks. It belongs to the Raft loop.
type links struct {
	*scope
	host   linkHost
	inbox  *inbox
	timing *timing // read-only

	// now is the time for which the Raft loop has run, at the last tick. It skips the loop's long
	// pauses, during which other nodes were not silent but unheard. All times here are of it.
	now        time.Duration
	ticked     time.Duration // by the replica's clock
	paused     time.Duration // when the last long pause was skipped
	reported   time.Duration // when the last reports were sent
	leaderSeen time.Duration // when there last was a leader

	stranded map[uint64]complaint // by the node's ID
}

// complaint is the last report of a node without a vote and without a leader.
type complaint struct {
	name string
	at   time.Duration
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
	recent          uint64 // the bytes of about the last three looks
	marksSent       uint64

	// blocked: a large probe has failed, although the member is heard; see large_packets.go.
	blocked, probing bool
	competed         bool // the member has reported Flowing during the probe
	nextProbe        time.Duration
}

// sendsReports reports whether the member's process is known to be of a release that sends them.
func (p *peer) sendsReports() bool {
	return p.link.incarnation != 0 && p.link.incarnation == p.contact.Newest
}

// patience returns how long a member may be silent.
func (s *links) patience() time.Duration {
	return max(timeouts.LinkSilence, timeouts.FreshReport+2*s.timing.response)
}

func (s *links) silence(p *peer) time.Duration { return s.now - p.link.heard }

// hears reports whether the link from a member works.
func (s *links) hears(p *peer) bool { return s.silence(p) < s.patience() }

func (s *links) hasFreshReport(p *peer) bool {
	return p.sendsReports() && s.now-p.link.reportedAt < timeouts.FreshReport
}

// evidence returns what the link to a member adds to its verdict.
func (s *links) evidence(p *peer) verdict.Evidence {
	deaf := s.hasFreshReport(p) && p.link.unlinked > 1 && !p.link.report.Blocked
	return verdict.Evidence{
		Now:       s.now,
		Connected: p.contact.Connected && !deaf,
		Silence:   s.silence(p),
		Patience:  s.patience() + p.response,
		Blocked:   p.link.blocked,
		// Snapshots that keep failing bring a member nothing.
		Receiving: (s.flowsTo(p) || p.transfer != nil && p.transfer.sent.Load() > 0) && p.snapshotFailures < 2,
	}
}

// mayReach reports whether the link to a voter works in both directions, or is not known to fail.
func (s *links) mayReach(p *peer) bool {
	return s.hears(p) && !p.link.blocked && (!p.sendsReports() || p.link.report.Linked)
}

// surelyReaches reports whether a fresh report shows that the link to a voter works.
func (s *links) surelyReaches(p *peer) bool {
	return s.hasFreshReport(p) && !s.isUnsure(p) && !p.link.report.Unsure && s.mayReach(p)
}

// count returns the number of voters that match. This node always does.
func (s *links) count(match func(*peer) bool) (n int) {
	for _, id := range s.host.voters() {
		if p := s.host.peer(id); id == s.id || p != nil && match(p) {
			n++
		}
	}
	return n
}

func (s *links) isMajority(voters int) bool { return 2*voters > len(s.host.voters()) }

// isUp reports whether the link to a member counts as connected in the status.
func (s *links) isUp(p *peer) bool {
	switch {
	case !p.pipes.Load().up(), s.host.leaderID() == raft.None && p.link.heard <= s.leaderSeen:
		return false
	case p.sendsReports() && s.host.votes(s.id) && s.host.votes(p.GetRaftId()):
		// One report without Linked is normal after a start.
		return s.hears(p) && !p.link.blocked && p.link.unlinked < 2
	}
	return true
}

// isUnheard reports whether the leader keeps reporting that it has no link to this node. After a
// pause of this node's Raft loop that says nothing about the network.
func (s *links) isUnheard() bool {
	p := s.host.peer(s.host.leaderID())
	return p != nil && p.link.unlinked > 1 && s.hasFreshReport(p) && s.now-s.paused > timeouts.LinkSilence
}

// problem returns "" unless a link keeps this node from working.
func (s *links) problem() string {
	lost := s.describeBlocked()
	if lost == "" && s.isUnheard() {
		return fmt.Sprintf("the leader %s reports that its link to this node does not work: "+
			"check the network between the two", s.host.name(s.host.leaderID()))
	}
	return lost
}

// onTick reports whether it was time to send reports.
func (s *links) onTick() bool {
	clock := s.clock()
	elapsed := clock - s.ticked
	s.now, s.ticked = s.now+min(elapsed, timeouts.Report), clock
	if elapsed > timeouts.Report {
		s.paused = s.now
	}
	if s.host.leaderID() != raft.None {
		s.leaderSeen = s.now
	}

	if s.now-s.reported < timeouts.Report-timeouts.Tick/2 {
		return false
	}
	s.reported = s.now
	s.sendReports()
	return true
}

func (s *links) sendReports() {
	maps.DeleteFunc(s.stranded, func(_ uint64, c complaint) bool { return s.now-c.at > timeouts.Complaint })

	own := s.host.newReport()
	for id, p := range s.host.allPeers() {
		s.lookAtArrivals(&p.link)
		switch {
		case !s.host.votes(id):
		case s.host.votes(s.id):
			s.sendMark(p)
			s.sendReport(p)
		case own.Stranded > 0 || own.Gap || s.flowsFrom(p):
			s.sendReport(p)
		}
		s.recheck(p)
	}
}

func (s *links) lookAtArrivals(l *peerLink) {
	bytes, lastMark := l.arrivals.bytes.Load(), l.arrivals.lastMark.Load()
	arrived := bytes - l.bytes
	l.recent = l.recent*2/3 + arrived
	if arrived >= busyBytes {
		l.heard, l.bulkHeard = s.now, s.now
		if l.recent >= flowingBytes {
			l.flowed = s.now
		}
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
	l, r := &to.link, s.host.newReport()
	r.Linked, r.Flowing, r.Unsure = s.hears(to) && !l.blocked, s.flowsFrom(to), s.isUnsure(to)
	if s.host.votes(s.id) {
		r.Reach, r.Blocked = uint8(max(1, s.count(s.surelyReaches))), len(s.blockedVoters()) > 0
		r.Gap = l.arrivals.skipped.Swap(false) || l.reportedAt-l.bulkHeard >= timeouts.MarkSilence
	}
	to.pipes.Load().send(link.KindReport, encodeValues(r))
}

// takeReport takes the report of a member.
func (s *links) takeReport(p *peer, r report) {
	isNew := !p.sendsReports() || !s.hears(p)
	p.link.record(r, p.contact.Newest, s.now)
	switch {
	case !s.host.votes(s.id):
	case r.Reach == 0: // it takes itself for a learner, and needs an answer to know of the link
		s.takeComplaint(p, r)
		s.sendReport(p)
	case !s.host.votes(p.GetRaftId()):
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
	}
}

func (l *peerLink) record(r report, incarnation uint64, now time.Duration) {
	l.report, l.incarnation, l.reportedAt, l.heard = r, incarnation, now, now
	l.competed = l.competed || r.Flowing
	if l.unlinked++; r.Linked {
		l.unlinked = 0
	}
	if l.gaps++; !r.Gap {
		l.gaps = 0
	}
}

// takeComplaint takes the report of a node that has no vote and cannot use the leader.
func (s *links) takeComplaint(from *peer, r report) {
	if r.Stranded > 0 && r.Linked {
		s.stranded[from.GetRaftId()] = complaint{cmp.Or(s.host.name(from.GetRaftId()), from.GetName()), s.now}
	}

	// If the fault is the leader's, large packets from this node are lost too.
	if leader := s.host.peer(s.host.leaderID()); r.Gap && leader != nil && leader.sendsReports() {
		s.probe(leader)
	}
}

func (s *links) strandedNames() (names []string) {
	for _, c := range s.stranded {
		names = append(names, c.name)
	}
	slices.Sort(names)
	return names
}
