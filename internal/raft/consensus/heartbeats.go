package consensus

import (
	"cmp"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// The leader measures how long members take to answer heartbeats, and sends the result with later
// heartbeats. It uses fields that raft ignores in heartbeats. Index is the leader's clock, which
// the answer repeats. RejectHint is the time that a majority needs to answer. Vote is the leader's
// election timeout, unless that is the default.

// echo holds the sender and the clock value of the first unanswered heartbeat.
type echo struct{ leader, clock uint64 }

// addTiming writes times into a heartbeat or its answer. Reads cause many heartbeats, so only one
// heartbeat per tick is measured.
func (m *member) addTiming(msg *pb.Message, to *peer) {
	switch {
	case msg.GetType() == pb.MsgHeartbeat && to.measured != m.tick:
		to.measured = m.tick
		msg.Index = new(uint64(m.clock()/time.Microsecond) + 1)
		msg.RejectHint = new(uint64(m.timer.Response() / time.Microsecond))
		m.addLeaderTime(msg)
		if m.timer.Setting() < timeouts.Election {
			msg.Vote = new(uint64(m.timer.Setting() / time.Microsecond))
		}
	case msg.GetType() == pb.MsgHeartbeatResp && m.echo.clock != 0 && m.echo.leader == msg.GetTo():
		msg.Index, m.echo.clock = new(m.echo.clock), 0
	}
}

// measure reads the times in a heartbeat or its answer.
func (m *member) measure(msg *pb.Message) {
	switch {
	case msg.GetIndex() == 0:
	case msg.GetType() == pb.MsgHeartbeat && msg.GetTerm() >= m.term:
		if m.echo.leader != msg.GetFrom() || m.echo.clock == 0 {
			m.echo = echo{msg.GetFrom(), msg.GetIndex()}
		}
		m.timer.SetResponse(time.Duration(msg.GetRejectHint()) * time.Microsecond)
		if micros := msg.GetVote(); micros != 0 && micros < uint64(timeouts.Election/time.Microsecond) {
			m.timer.SetLeaders(time.Duration(micros)*time.Microsecond, msg.GetTerm())
		}
	case msg.GetType() == pb.MsgHeartbeatResp && m.lead == m.id && !m.isPaced(msg.GetFrom()):
		if took := m.clock() - time.Duration(msg.GetIndex()-1)*time.Microsecond; took >= 0 {
			from := m.peer(msg.GetFrom())
			hop := max(m.late.Delay(), m.late.Of(m.name(msg.GetFrom())))
			from.response = election.Estimate(from.response, took, hop)
			m.timer.SetResponse(m.majorityResponse())
			m.ifLeading(func(l *leader) { l.measureDistance(msg.GetFrom(), took) })
		}
	}
}

// majorityResponse returns how long a majority takes to answer. A failed voter may have been the
// fastest, so it now counts as at least as slow as the slowest voter that still answers.
func (m *member) majorityResponse() time.Duration {
	answers := func(p *peer) bool { return p != nil && p.contact.Connected && m.links.Hears(p.link) }
	// A voter with a scheduling delay answers many heartbeats at once, so the last answer looks
	// fast. Use its delay as a lower bound.
	takes := func(p *peer) time.Duration { return max(p.response, m.late.Of(m.name(p.GetRaftId()))) }

	var slowest time.Duration
	for _, id := range m.voters() {
		if p := m.peer(id); answers(p) {
			slowest = max(slowest, takes(p))
		}
	}
	return m.majorityTime(func(p *peer) time.Duration {
		if answers(p) {
			return takes(p)
		}
		return max(p.response, slowest)
	})
}

// measureDistance records the round trip of a heartbeat. The shortest round trip shows the
// network's latency without queueing.
func (l *leader) measureDistance(from uint64, took time.Duration) {
	if f := l.follower(from); f.distance == 0 || took < f.distance {
		f.distance = max(took, 1)
	}
	l.distance = l.majorityTime(func(p *peer) time.Duration {
		return cmp.Or(l.follower(p.GetRaftId()).distance, timeouts.MaxElection)
	})
}
