// Package links finds out which links between members work (S21).
//
// Raft's heartbeats show only that small packets pass between the leader and a follower. So the Raft
// loop of each voter sends each other voter a report, and a numbered mark behind the entries and
// proposals on the bulk connection. A node that does not vote sends reports only while it cannot
// use the leader, receives much, or is late. Releases up to 0.4.0 send neither, and ignore both.
//
// Methods do not block, and are not safe for concurrent use unless they say so.
package links

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// busyBytes is more than the beats of an idle connection add up to between two reports.
	busyBytes = 1 << 10
	// FlowingBytes is more than arrives within three reports while large packets are lost.
	FlowingBytes = 4 << 10
)

// Host is the member for which a Monitor works.
type Host interface {
	// Link returns nil for this node, and for one that is not a member.
	Link(id uint64) *Link
	// Links yields those of all other members.
	Links(yield func(*Link) bool)
	// Response returns how long a majority takes to answer the leader.
	Response() time.Duration
	// NewReport returns a report without what it says about links.
	NewReport() Report
	// ProbeLarge dials a member with large packets in the background, and calls done where the
	// Monitor may be used. lagging says whether entries then take long to reach this node.
	ProbeLarge(id uint64, done func(err error, lagging bool))
}

// Roles says who votes and who leads, by Raft ID. Its fields are read-only.
type Roles struct {
	Voters, Outgoing []uint64
	Leader           uint64           // 0 if there is none
	Cluster          *statepb.Cluster // has the names
}

// votes also counts the outgoing voters of a joint change.
func (r *Roles) votes(id uint64) bool {
	return slices.Contains(r.Voters, id) || slices.Contains(r.Outgoing, id)
}

func (r *Roles) name(id uint64) string { return state.FindMember(r.Cluster, id).GetName() }

// Peer is the other end of a link.
type Peer interface {
	GetRaftId() uint64
	GetName() string
	// Incarnation returns the highest one that this node has heard of.
	Incarnation() uint64
	// Send queues a frame, or drops it.
	Send(kind link.Kind, body []byte)
	// RenewBulk replaces the bulk connection.
	RenewBulk()
}

// Monitor is what a member knows about its links to other nodes. Most of its state is in each Link.
type Monitor struct {
	id    uint64
	host  Host
	roles Roles
	late  *late.Meter
	log   *slog.Logger

	// now is the time for which the Raft loop has run, at the last tick. It skips long pauses
	// of the process, during which other nodes were not silent but unheard. All times here are of it.
	now        time.Duration
	ticked     time.Duration // by the replica's clock
	paused     time.Duration // when the last long pause was skipped
	reported   time.Duration // when the last reports were sent
	leaderSeen time.Duration // when there last was a leader

	stranded      map[uint64]complaint // about the present leader, by the node's ID
	leaderChanged time.Duration        // by the replica's clock
}

// NewMonitor returns the monitor of the member with this Raft ID. clock is the time, as for OnTick.
func NewMonitor(id uint64, host Host, meter *late.Meter, log *slog.Logger, clock time.Duration) *Monitor {
	return &Monitor{id: id, host: host, late: meter, log: log, ticked: clock, stranded: make(map[uint64]complaint)}
}

// SetRoles must be called after each change of the roles.
func (s *Monitor) SetRoles(r Roles) {
	if r.Leader != s.roles.Leader {
		clear(s.stranded)
		s.leaderChanged = s.ticked
	}
	s.roles = r
}

// Now returns for how long this node has listened to the others.
func (s *Monitor) Now() time.Duration { return s.now }

// Leaderless returns how much of that time has passed since there last was a leader.
func (s *Monitor) Leaderless() time.Duration { return s.now - s.leaderSeen }

// Heard records that a message of the member has arrived.
func (s *Monitor) Heard(p *Link) { p.heard = s.now }

// complaint is the last report of a node without a vote and without a leader.
type complaint struct {
	name string
	at   time.Duration
}

// Link is the link to one member. Set Peer before its first use.
type Link struct {
	Peer
	arrivals arrivals

	report      Report // the latest
	reportedAt  time.Duration
	reportClock time.Duration // the same moment by the replica's clock
	incarnation uint64        // of the process that has sent it, 0 before the first
	// unlinked and gaps count the consecutive reports without Linked, and with Gap.
	unlinked, gaps int

	heard     time.Duration // a message or report, or much on the bulk connection
	bulkHeard time.Duration // a mark, or much on the bulk connection
	flowed    time.Duration // FlowingBytes, 0 if they never have
	// bytes are those of arrivals at the last three looks, newest first, and lastMark at the last.
	bytes               [3]uint64
	lastMark, marksSent uint64

	// blocked: a large probe has failed, although the member is heard; see large_packets.go.
	blocked, probing bool
	competed         bool // the member has reported Flowing during the probe
	nextProbe        time.Duration
	probes           int // that have begun; only the failure of the last one counts
}

// Report returns the member's latest report, or the zero value.
func (p *Link) Report() Report { return p.report }

// IsBlocked reports whether large packets to the member are lost, although it is heard.
func (p *Link) IsBlocked() bool { return p.blocked }

// IsProbing reports whether a probe with large packets is under way.
func (p *Link) IsProbing() bool { return p.probing }

// sendsReports reports whether the member's process is known to be of a release that sends them.
func (p *Link) sendsReports() bool {
	return p.incarnation != 0 && p.incarnation == p.Incarnation()
}

// Patience returns how long a member may be silent.
func (s *Monitor) Patience(p *Link) time.Duration {
	return max(timeouts.LinkSilence, timeouts.FreshReport+2*s.host.Response()) + s.lateness(p)
}

// lateness returns what scheduling delays add to the time between two frames of a member (S22).
func (s *Monitor) lateness(p *Link) time.Duration {
	return late.RaftRound * s.hop(p)
}

// hop returns the scheduling delay of this node or of a member, whichever is higher.
func (s *Monitor) hop(p *Link) time.Duration {
	return max(s.late.Peak(), s.late.Of(s.roles.name(p.GetRaftId())))
}

// Slowness returns that of a member's report, 0 if it is not fresh.
func (s *Monitor) Slowness(p *Link) time.Duration {
	if !s.hasFreshReport(p) {
		return 0
	}
	return p.report.Slowness
}

// Silence returns the time since a member was heard.
func (s *Monitor) Silence(p *Link) time.Duration { return s.now - p.heard }

// Hears reports whether the link from a member works.
func (s *Monitor) Hears(p *Link) bool { return s.Silence(p) < s.Patience(p) }

func (s *Monitor) hasFreshReport(p *Link) bool {
	return p.sendsReports() && s.now-p.reportedAt < timeouts.FreshReport+s.lateness(p)
}

// Evidence returns what the link to a member adds to its verdict.
func (s *Monitor) Evidence(p *Link) verdict.Evidence {
	deaf := s.hasFreshReport(p) && p.unlinked > 1 && !p.report.Blocked
	return verdict.Evidence{
		Now:       s.now,
		Connected: !deaf,
		Silence:   s.Silence(p),
		Patience:  s.Patience(p),
		Hop:       s.hop(p),
		Blocked:   p.blocked,
		Receiving: s.FlowsTo(p),
	}
}

// MayReach reports whether the link to a voter works in both directions, or is not known to fail.
func (s *Monitor) MayReach(p *Link) bool {
	return s.Hears(p) && !p.blocked && (!p.sendsReports() || p.report.Linked)
}

// surelyReaches reports whether a fresh report shows that the link to a voter works. The report must
// be fresh by the clock too: Now advances slowly on a late node, which would long count a dead voter.
func (s *Monitor) surelyReaches(p *Link) bool {
	recent := s.ticked-p.reportClock < timeouts.FreshReport+s.lateness(p)
	return recent && s.hasFreshReport(p) && !s.isUnsure(p) && !p.report.Unsure && s.MayReach(p)
}

// Count returns the number of voters that match. This node always does.
func (s *Monitor) Count(match func(*Link) bool) (n int) {
	for _, id := range s.roles.Voters {
		if p := s.host.Link(id); id == s.id || p != nil && match(p) {
			n++
		}
	}
	return n
}

// IsMajority reports whether so many voters are a majority.
func (s *Monitor) IsMajority(voters int) bool { return 2*voters > len(s.roles.Voters) }

// IsUp reports whether a member with a connection counts as connected in the status.
func (s *Monitor) IsUp(p *Link) bool {
	switch {
	case s.roles.Leader == 0 && p.heard <= s.leaderSeen:
		return false
	case p.sendsReports() && s.roles.votes(s.id) && s.roles.votes(p.GetRaftId()):
		// One report without Linked is normal after a start.
		return s.Hears(p) && !p.blocked && p.unlinked < 2
	}
	return true
}

// IsUnheard reports whether the leader keeps reporting that it has no link to this node. After a
// pause of this node's Raft loop that says nothing about the network.
func (s *Monitor) IsUnheard() bool {
	p := s.host.Link(s.roles.Leader)
	return p != nil && p.unlinked > 1 && s.hasFreshReport(p) && s.now-s.paused > timeouts.LinkSilence+s.lateness(p)
}

// Problem returns "" unless a link keeps this node from working.
func (s *Monitor) Problem() string {
	lost := s.DescribeBlocked()
	if lost == "" && s.IsUnheard() {
		return fmt.Sprintf("the leader %s reports that its link to this node does not work: "+
			"check the network between the two", s.roles.name(s.roles.Leader))
	}
	return lost
}

// OnTick takes the time by the replica's clock, and reports whether it has sent reports.
func (s *Monitor) OnTick(clock time.Duration) bool {
	elapsed := clock - s.ticked
	s.now, s.ticked = s.now+min(elapsed, timeouts.Report), clock
	if elapsed > timeouts.Report {
		s.paused = s.now
	}
	if s.roles.Leader != 0 {
		s.leaderSeen = s.now
	}

	if s.now-s.reported < timeouts.Report-timeouts.Tick/2 {
		return false
	}
	s.reported = s.now
	s.sendReports()
	return true
}

func (s *Monitor) sendReports() {
	maps.DeleteFunc(s.stranded, func(_ uint64, c complaint) bool { return s.now-c.at > timeouts.Complaint })

	own := s.host.NewReport()
	for p := range s.host.Links {
		s.lookAtArrivals(p)
		switch {
		case !s.roles.votes(p.GetRaftId()):
		case s.roles.votes(s.id):
			s.sendMark(p)
			s.SendReport(p)
		case own.Stranded > 0 || own.Gap || own.Late.Own > 0 || s.FlowsFrom(p):
			s.SendReport(p)
		}
		s.recheck(p)
	}
}

func (s *Monitor) lookAtArrivals(p *Link) {
	bytes, lastMark := p.arrivals.bytes.Load(), p.arrivals.lastMark.Load()
	if bytes-p.bytes[0] >= busyBytes {
		p.heard, p.bulkHeard = s.now, s.now
		if bytes-p.bytes[2] >= FlowingBytes {
			p.flowed = s.now
		}
	}
	if lastMark != p.lastMark {
		p.bulkHeard = s.now
	}
	p.bytes, p.lastMark = [3]uint64{bytes, p.bytes[0], p.bytes[1]}, lastMark
}

func (s *Monitor) sendMark(p *Link) {
	p.marksSent++
	p.Send(link.KindMark, binary.AppendUvarint(nil, p.marksSent))
}

// SendReport sends a member a report now.
func (s *Monitor) SendReport(p *Link) {
	r := s.host.NewReport()
	r.Linked, r.Flowing, r.Unsure = s.Hears(p) && !p.blocked, s.FlowsFrom(p), s.isUnsure(p)
	if s.roles.votes(s.id) {
		r.Reach, r.Blocked = uint8(max(1, s.Count(s.surelyReaches))), len(s.blockedVoters()) > 0
		r.Gap = p.arrivals.skipped.Swap(false) || p.reportedAt-p.bulkHeard >= timeouts.MarkSilence+s.lateness(p)
	}
	p.Send(link.KindReport, r.Encode())
}

// TakeReport takes the report of a member.
func (s *Monitor) TakeReport(p *Link, r Report) {
	isNew := !p.sendsReports() || !s.Hears(p)
	if p.report.Blocked && !r.Blocked {
		s.retryBlocked()
	}

	p.record(r, p.Incarnation(), s.now)
	p.reportClock = s.ticked
	switch {
	case !s.roles.votes(s.id):
	case r.Reach == 0: // it takes itself for a learner, and needs an answer to know of the link
		s.TakeComplaint(p, r)
		s.SendReport(p)
	case !s.roles.votes(p.GetRaftId()):
	case isNew: // it need not wait for the next report to learn that it is heard
		p.bulkHeard = s.now
		s.SendReport(p)
	default:
		if r.Gap && r.Linked {
			s.Probe(p)
		}
		if r.Blocked {
			s.probeAll()
		}
	}
}

func (p *Link) record(r Report, incarnation uint64, now time.Duration) {
	p.report, p.incarnation, p.reportedAt, p.heard = r, incarnation, now, now
	p.competed = p.competed || r.Flowing
	if p.unlinked++; r.Linked {
		p.unlinked = 0
	}
	if p.gaps++; !r.Gap {
		p.gaps = 0
	}
}

// TakeComplaint takes the report of a node that has no vote and cannot use the leader.
func (s *Monitor) TakeComplaint(from Peer, r Report) {
	// A late node still gets the reports from the time of the election.
	current := s.ticked-s.leaderChanged >= late.RaftRound*s.late.Peak()
	if r.Stranded > 0 && r.Linked && current {
		s.stranded[from.GetRaftId()] = complaint{cmp.Or(s.roles.name(from.GetRaftId()), from.GetName()), s.now}
	}

	// If the fault is the leader's, large packets from this node are lost too.
	if leader := s.host.Link(s.roles.Leader); r.Gap && leader != nil && leader.sendsReports() {
		s.Probe(leader)
	}
}

// StrandedNames returns the nodes without a vote that report that they miss the leader, sorted.
func (s *Monitor) StrandedNames() (names []string) {
	for _, c := range s.stranded {
		names = append(names, c.name)
	}
	slices.Sort(names)
	return names
}
