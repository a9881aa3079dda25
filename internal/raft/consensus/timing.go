package consensus

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// timing decides when raft's ticks happen. Raft counts them: a follower that hears nothing for its
// election timeout campaigns, and a leader that hears nothing from a majority steps down. If answers
// take longer than that, no leader stays. So ticks are rarer where a majority is slow.
//
// A shorter Config.ElectionTimeout makes heartbeats more frequent, and followers less patient. A
// leader always waits for a majority as long as by default: to step down helps no other node.
//
// The leader measures how long members take to answer heartbeats and informs the others with the
// next ones. Both use fields of heartbeats that raft ignores: Index is the leader's clock, which
// the answer repeats, RejectHint the time that a majority needs, and Vote the leader's election
// timeout, unless that is the default.
type timing struct {
	// own is this node's configured election timeout. leaders is the timeout that the leader has
	// announced in the term leadersTerm.
	own, leaders time.Duration
	leadersTerm  uint64
	// response is how long a majority takes to answer the leader.
	response time.Duration
	// redials: a connection was lost, and no heartbeat has been measured since. The next one takes
	// up to three round trips longer.
	redials bool
	// patientUntil is the tick until which the default timeout replaces a shorter one.
	patientUntil uint64
	// since is the tick at which the leader was lost, or at which a member has reconnected since.
	since uint64
	// parts is the progress towards raft's next tick, which is due at tickParts.
	parts int
	// stepped is the time of the last step.
	stepped time.Time
	// nextTick is when the replica's next tick is due.
	nextTick time.Time
	// heartbeat is the clock in the first unanswered heartbeat, leader its sender.
	leader, heartbeat uint64
}

const (
	// patientTicks is how long a late heartbeat suspends a short timeout.
	patientTicks = uint64(10 * time.Second / timeouts.Tick)
	// tickParts is one tick of raft. All numbers up to 8 divide it.
	tickParts = 840
	// minSteps is the least number of steps in an election timeout, however late they come.
	minSteps = timeouts.ElectionTicks / timeouts.HeartbeatTicks
	// maxResponse is the answer time that leads to timeouts.MaxElection.
	maxResponse = timeouts.MaxElection * 2 / 5
)

// step returns the interval of the Raft loop's ticker, which is a tick of a leader's raft.
func (t *timing) step() time.Duration { return t.own / timeouts.ElectionTicks }

// raftTicks returns the election timeout in raft's configuration.
func (t *timing) raftTicks() int { return int(timeouts.Election / t.step()) }

// tickIsDue reports whether a step is also a tick of the replica.
func (t *timing) tickIsDue(now time.Time) bool {
	if t.step() < timeouts.Tick && now.Add(t.step()/2).Before(t.nextTick) {
		return false
	}
	if t.nextTick = t.nextTick.Add(timeouts.Tick); t.nextTick.Before(now) {
		t.nextTick = now.Add(timeouts.Tick)
	}
	return true
}

// stretch returns what becomes of an election timeout. It grows by itself when answers take almost
// half of it, and while there is no leader, since elections fail if votes take longer.
func (t *timing) stretch(timeout time.Duration, now uint64, noLeader bool) time.Duration {
	round := t.response
	if t.redials && !noLeader {
		round += t.response
	}

	n := 1 + round/(timeout*2/5)
	if noLeader {
		n += time.Duration(now-t.since) * timeouts.Tick / (2 * timeout)
	}
	return min(n*timeout, max(timeouts.MaxElection, t.response*5/2))
}

// ratio returns by which factor the default election timeout is stretched.
func (t *timing) ratio(now uint64, noLeader bool) uint64 {
	return uint64(t.stretch(timeouts.Election, now, noLeader) / timeouts.Election)
}

func (m *member) tickRatio() uint64 { return m.timing.ratio(m.tick, m.lead == raft.None) }

// electionTimeout returns how long this node waits before it campaigns, at least. The heartbeats of
// its leader are only as frequent as the leader's own setting requires.
func (m *member) electionTimeout() time.Duration {
	t := &m.timing
	if m.lead == raft.None {
		return t.stretch(t.own, m.tick, true) + timeouts.RoundHops*m.hop()
	}

	timeout := timeouts.Election
	if t.leadersTerm == m.term && m.tick >= t.patientUntil {
		timeout = max(t.own, t.leaders)
	}
	return t.stretch(timeout, m.tick, false) + timeouts.RoundHops*m.hopWith(m.lead)
}

// slowest returns an estimate that follows slow samples at once and fast ones gradually.
func slowest(estimate, sample time.Duration) time.Duration {
	return max(sample, estimate-(estimate-sample)/4)
}

// addTiming writes times into a heartbeat or its answer. Reads cause many heartbeats; one in each
// tick is measured.
func (m *member) addTiming(msg *pb.Message, to *peer) {
	switch {
	case msg.GetType() == pb.MsgHeartbeat && to.measured != m.tick:
		to.measured = m.tick
		msg.Index = new(uint64(m.clock()/time.Microsecond) + 1)
		msg.RejectHint = new(uint64(m.timing.response / time.Microsecond))
		if m.timing.own < timeouts.Election {
			msg.Vote = new(uint64(m.timing.own / time.Microsecond))
		}
	case msg.GetType() == pb.MsgHeartbeatResp && m.timing.heartbeat != 0 && m.timing.leader == msg.GetTo():
		msg.Index, m.timing.heartbeat = new(m.timing.heartbeat), 0
	}
}

// measure reads the times in a heartbeat or its answer.
func (m *member) measure(msg *pb.Message) {
	t := &m.timing
	switch {
	case msg.GetIndex() == 0:
	case msg.GetType() == pb.MsgHeartbeat && msg.GetTerm() >= m.term:
		if t.leader != msg.GetFrom() || t.heartbeat == 0 {
			t.leader, t.heartbeat = msg.GetFrom(), msg.GetIndex()
		}
		t.redials = false
		t.response = min(time.Duration(msg.GetRejectHint())*time.Microsecond, maxResponse+timeouts.RoundHops*late.Max)
		if micros := msg.GetVote(); micros != 0 && micros < uint64(timeouts.Election/time.Microsecond) {
			t.leaders, t.leadersTerm = time.Duration(micros)*time.Microsecond, msg.GetTerm()
		}
	case msg.GetType() == pb.MsgHeartbeatResp && m.lead == m.id && !m.isPaced(msg.GetFrom()):
		if took := m.clock() - time.Duration(msg.GetIndex()-1)*time.Microsecond; took >= 0 {
			from := m.peer(msg.GetFrom())
			hop := max(m.late.Delay(), m.late.Of(m.name(msg.GetFrom())))
			from.response = slowest(from.response, min(took, maxResponse+timeouts.RoundHops*hop))
			t.redials = false
			t.response = m.majorityResponse()
			m.ifLeading(func(l *leader) { l.measureDistance(msg.GetFrom(), took) })
		}
	}
}

// majorityResponse returns how long a majority takes to answer. A voter that has failed was perhaps
// the fastest, and now counts as much as the slowest one that answers.
func (m *member) majorityResponse() time.Duration {
	answers := func(p *peer) bool { return p != nil && p.contact.Connected && m.links.Hears(p.link) }
	// A late voter answers many heartbeats at once, and the last of them soon.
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

// noteHeartbeat suspends a short election timeout if a heartbeat was too late for it,
// and in time for the default. Otherwise each leader is deposed before it has measured such delays.
func (m *member) noteHeartbeat(from *peer) {
	now := m.clock()
	gap := now - cmp.Or(from.heartbeat, now)
	if gap > m.timing.own && gap < timeouts.Election && !mutation.Bug(mutation.StayImpatient) {
		m.timing.patientUntil = m.tick + patientTicks
	}
	from.heartbeat = now
}

// measureDistance takes the round trip of a heartbeat. The shortest one is the network's, without
// the queues of a load.
func (l *leader) measureDistance(from uint64, took time.Duration) {
	if f := l.follower(from); f.distance == 0 || took < f.distance {
		f.distance = max(took, 1)
	}
	l.distance = l.member.majorityTime(func(p *peer) time.Duration {
		return cmp.Or(l.follower(p.GetRaftId()).distance, timeouts.MaxElection)
	})
}

// majorityTime returns how long the fastest majority takes to answer. It includes this node,
// which takes no time.
func (m *member) majorityTime(of func(*peer) time.Duration) time.Duration {
	return max(m.medianTime(m.conf.GetVoters(), of), m.medianTime(m.conf.GetVotersOutgoing(), of))
}

// medianTime is majorityTime for one half of a joint change, 0 if there are no such voters.
func (m *member) medianTime(voters []uint64, of func(*peer) time.Duration) time.Duration {
	if len(voters) == 0 {
		return 0
	}

	times := make([]time.Duration, len(voters))
	for i, id := range voters {
		if p := m.peer(id); p != nil {
			times[i] = of(p)
		}
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// tickRaft is called on each step. A late node has few steps, so each counts for the time that has
// passed. It still listens minSteps times before an election timeout is over.
func (m *member) tickRaft() {
	t, now := &m.timing, time.Now()
	passed := max(t.step(), min(now.Sub(t.stepped), m.late.Peak()))
	t.stepped = now

	whole := tickParts * time.Duration(t.raftTicks())
	advance := func(timeout time.Duration) { t.parts += int(min(whole*passed/timeout, whole/minSteps)) }
	switch {
	case m.lead == m.id:
		advance(time.Duration(m.tickRatio()) * time.Duration(t.raftTicks()) * t.step())
	case m.lead == raft.None && !m.store.IsSynced():
		// The election goes on when this node's vote is on disk.
	default:
		advance(m.electionTimeout())
	}

	for ; t.parts >= tickParts; t.parts -= tickParts {
		if m.leader == nil || m.leader.mayTick() {
			m.node.Tick()
		}
	}
	m.ifLeading((*leader).continueTransfer)
}
