// Package links finds out which links between members work (S21).
//
// Raft's heartbeats show only that small packets pass between the leader and a follower. So the
// Raft loop of each voter regularly sends two things to each other voter:
//
//   - A [Report], which says what the sender knows about its links.
//   - A mark: a numbered frame on the bulk connection, which carries entries and proposals. Marks
//     queue behind that data, so missing marks show that the connection is stuck.
//
// A node that does not vote sends reports only while it cannot use the leader, receives a lot of
// data, or has a scheduling delay.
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

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// busyBytes is the amount of data that shows that a bulk connection is in use. An idle
	// connection receives fewer bytes than this between two reports.
	busyBytes = 1 << 10
	// FlowingBytes is the amount of data that shows that large packets get through. A link that
	// loses large packets delivers fewer bytes than this in three intervals between reports.
	FlowingBytes = 4 << 10
)

// Host is the member for which a Monitor works.
type Host interface {
	// Link returns the link to a member. It returns nil for this node, and for an unknown ID.
	Link(id uint64) *Link
	// Links yields the links to all other members.
	Links(yield func(*Link) bool)
	// Response returns how long a majority takes to answer the leader.
	Response() time.Duration
	// NewReport returns this node's report, with the fields about links left unset.
	NewReport() Report
	// ProbeLarge sends large packets to a member on a new connection, in the background. It then
	// calls done(err, lagging) in the Raft loop. The argument lagging is true if this node lags
	// behind the log at that moment.
	ProbeLarge(id uint64, done func(err error, lagging bool))
}

// Roles says who votes and who leads, by Raft ID. Its fields are read-only.
type Roles struct {
	Voters, Outgoing []uint64
	Leader           uint64           // 0 if there is none
	Cluster          *statepb.Cluster // has the names of the members
}

// votes reports whether a member is a voter, including the outgoing voters of a joint change.
func (r *Roles) votes(id uint64) bool {
	return slices.Contains(r.Voters, id) || slices.Contains(r.Outgoing, id)
}

func (r *Roles) name(id uint64) string { return state.FindMember(r.Cluster, id).GetName() }

// Peer is the other end of a link.
type Peer interface {
	GetRaftId() uint64
	GetName() string
	// Incarnation returns the peer's highest incarnation that this node has heard of.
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

	// now is the monitor's own clock: how long the Raft loop had run at the last tick. This clock
	// skips long pauses of this process, so that a pause does not count as silence of other nodes.
	// All times in this package use this clock, unless their comments say otherwise.
	now        time.Duration
	ticked     time.Duration // the last tick, by the replica's clock, which skips no pauses
	paused     time.Duration // when the last long pause was skipped
	reported   time.Duration // when the last reports were sent
	leaderSeen time.Duration // when this node last had a leader

	stranded      map[uint64]complaint // nodes that cannot use the current leader, by ID
	leaderChanged time.Duration        // by the replica's clock
}

// NewMonitor returns the monitor of the member with this Raft ID. clock is the current time by the
// replica's clock.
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

// Now returns the monitor's clock: how long this node has been running, without long pauses.
func (s *Monitor) Now() time.Duration { return s.now }

// Leaderless returns how long this node has had no leader, by the monitor's clock.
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

	report      Report // the member's latest report
	reportedAt  time.Duration
	reportClock time.Duration // the same moment by the replica's clock
	incarnation uint64        // of the process that sent the report; 0 before the first
	// unlinked counts the consecutive reports without Linked. gaps counts the consecutive reports
	// with Gap.
	unlinked, gaps int

	heard     time.Duration // when a message, a report or busyBytes of bulk data last arrived
	bulkHeard time.Duration // when a mark or busyBytes of bulk data last arrived
	flowed    time.Duration // when FlowingBytes last arrived; 0 if never
	// bytes has the values of arrivals.bytes at the last three calls of lookAtArrivals, newest
	// first. lastMark is the value of arrivals.lastMark at the last call.
	bytes               [3]uint64
	lastMark, marksSent uint64

	// blocked means that a probe with large packets has failed, although small messages from the
	// member arrive. See large_packets.go.
	blocked, probing bool
	competed         bool // the member has reported Flowing, so other data competed with the probe
	nextProbe        time.Duration
	probes           int // the number of probes begun; a failure counts only for the latest probe
}

// Report returns the member's latest report, or the zero value.
func (p *Link) Report() Report { return p.report }

// IsBlocked reports whether large packets to the member are lost, although its small messages
// arrive.
func (p *Link) IsBlocked() bool { return p.blocked }

// IsProbing reports whether a probe with large packets is under way.
func (p *Link) IsProbing() bool { return p.probing }

// sendsReports reports whether the member's current process has sent a report. Learners often send none.
func (p *Link) sendsReports() bool {
	return p.incarnation != 0 && p.incarnation == p.Incarnation()
}

// Patience returns how long a member can be silent before its link counts as broken.
func (s *Monitor) Patience(p *Link) time.Duration {
	return max(timeouts.LinkSilence, timeouts.FreshReport+2*s.host.Response()) + s.lateness(p)
}

// lateness returns the time that scheduling delays add to the gap between two frames from a member
// (S22).
func (s *Monitor) lateness(p *Link) time.Duration {
	return late.RaftRound * s.hop(p)
}

// hop returns the scheduling delay of this node or of a member, whichever is higher.
func (s *Monitor) hop(p *Link) time.Duration {
	return max(s.late.Peak(), s.late.Of(s.roles.name(p.GetRaftId())))
}

// Slowness returns the Slowness in a member's latest report, or 0 if that report is too old.
func (s *Monitor) Slowness(p *Link) time.Duration {
	if !s.hasFreshReport(p) {
		return 0
	}
	return p.report.Slowness
}

// Silence returns the time since this node last heard from a member.
func (s *Monitor) Silence(p *Link) time.Duration { return s.now - p.heard }

// Hears reports whether the link from a member works.
func (s *Monitor) Hears(p *Link) bool { return s.Silence(p) < s.Patience(p) }

func (s *Monitor) hasFreshReport(p *Link) bool {
	return p.sendsReports() && s.now-p.reportedAt < timeouts.FreshReport+s.lateness(p)
}

// Evidence returns the facts about the link to a member that go into the verdict on that member.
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

// surelyReaches reports whether a fresh report shows that the link to a voter works. The report
// must be fresh by both the monitor's clock and the replica's clock. The monitor's clock advances
// slowly on a busy node, so by that clock alone a dead voter would count as reachable for a long
// time.
func (s *Monitor) surelyReaches(p *Link) bool {
	recent := s.ticked-p.reportClock < timeouts.FreshReport+s.lateness(p)
	return recent && s.hasFreshReport(p) && !s.isUnsure(p) && !p.report.Unsure && s.MayReach(p)
}

// Count returns the number of voters for which match(link) is true. If this node votes, it is
// always counted.
func (s *Monitor) Count(match func(*Link) bool) (n int) {
	for _, id := range s.roles.Voters {
		if p := s.host.Link(id); id == s.id || p != nil && match(p) {
			n++
		}
	}
	return n
}

// IsMajority reports whether this number of voters is a majority.
func (s *Monitor) IsMajority(voters int) bool { return 2*voters > len(s.roles.Voters) }

// IsUp reports whether the status should show a member as connected. It assumes that a connection
// to the member is open.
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

// IsUnheard reports whether the leader keeps reporting that it has no link to this node. It returns
// false shortly after a pause of this node's Raft loop, because the pause explains such reports.
func (s *Monitor) IsUnheard() bool {
	p := s.host.Link(s.roles.Leader)
	return p != nil && p.unlinked > 1 && s.hasFreshReport(p) && s.now-s.paused > timeouts.LinkSilence+s.lateness(p)
}

// Problem describes the fault of a link that keeps this node from working. It returns "" if there
// is no such fault.
func (s *Monitor) Problem() string {
	lost := s.DescribeBlocked()
	if lost == "" && s.IsUnheard() {
		return fmt.Sprintf("the leader %s reports that its link to this node does not work: "+
			"check the network between the two", s.roles.name(s.roles.Leader))
	}
	return lost
}

// OnTick advances the monitor. The argument clock is the current time by the replica's clock.
// OnTick sends reports if they are due, and returns true if it did.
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

// SendReport sends a report to a member now.
func (s *Monitor) SendReport(p *Link) {
	r := s.host.NewReport()
	r.Linked, r.Flowing, r.Unsure = s.Hears(p) && !p.blocked, s.FlowsFrom(p), s.isUnsure(p)
	if s.roles.votes(s.id) {
		r.Reach, r.Blocked = uint8(max(1, s.Count(s.surelyReaches))), len(s.blockedVoters()) > 0
		r.Gap = p.arrivals.skipped.Swap(false) || p.reportedAt-p.bulkHeard >= timeouts.MarkSilence+s.lateness(p)
	}
	p.Send(link.KindReport, r.Encode())
}

// TakeReport processes a report from a member.
func (s *Monitor) TakeReport(p *Link, r Report) {
	isNew := !p.sendsReports() || !s.Hears(p)
	if p.report.Blocked && !r.Blocked {
		s.retryBlocked()
	}

	p.record(r, p.Incarnation(), s.now)
	p.reportClock = s.ticked
	switch {
	case !s.roles.votes(s.id):
	case r.Reach == 0: // the sender considers itself a learner, and needs an answer to judge the link
		s.TakeComplaint(p, r)
		s.SendReport(p)
	case !s.roles.votes(p.GetRaftId()):
	case isNew: // answer at once, so that the sender learns early that it is heard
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

// TakeComplaint processes a report from a node that has no vote and cannot use the leader.
func (s *Monitor) TakeComplaint(from Peer, r Report) {
	// Shortly after an election, a busy node still receives reports that were sent before the
	// election. Ignore those reports.
	current := s.ticked-s.leaderChanged >= late.RaftRound*s.late.Peak()
	if r.Stranded > 0 && r.Linked && current {
		s.stranded[from.GetRaftId()] = complaint{cmp.Or(s.roles.name(from.GetRaftId()), from.GetName()), s.now}
	}

	// Gap means that the sender's writes are overdue. If the fault is at the leader, this node's
	// large packets to the leader are lost too, so probe that link.
	if leader := s.host.Link(s.roles.Leader); r.Gap && leader != nil && leader.sendsReports() {
		s.Probe(leader)
	}
}

// StrandedNames returns the sorted names of the nodes that have no vote and report having no
// leader.
func (s *Monitor) StrandedNames() (names []string) {
	for _, c := range s.stranded {
		names = append(names, c.name)
	}
	slices.Sort(names)
	return names
}
