package consensus

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// This file gathers the facts for package election, and carries out its decisions.

func (m *member) electionFacts() election.Facts {
	f := election.Facts{Term: m.term, ShortestTTL: m.lastingTTL}
	switch {
	case m.lead == m.id:
		f.Role = election.Leader
	case m.lead != raft.None:
		f.Role, f.Hop = election.Follower, m.hopWith(m.lead)
	case m.store.IsSynced():
		f.Role, f.Hop = election.Leaderless, m.hop()
	default:
		f.Role = election.Voting
	}

	if f.Hop > 0 { // otherwise no node is late, and Others does not matter
		f.Others = m.electorsDelay()
	}
	return f
}

// electorsDelay returns election.Facts.Others.
func (m *member) electorsDelay() time.Duration {
	return max(m.late.Peak()+m.syncs.latest(m.now), m.electorate().MajorityTime(func(id uint64) time.Duration {
		if p := m.peer(id); p != nil && id != m.lead && m.links.MayReach(p.link) {
			return m.late.Of(m.name(id)) + p.link.Report().Sync
		}
		return election.Never
	}))
}

// tickRaft is called on each step.
func (m *member) tickRaft() {
	for range m.timer.Advance(m.timer.Timeout(m.electionFacts(), m.now), m.late.Peak(), m.now) {
		if m.leader == nil || m.leader.mayTick() {
			m.node.Tick()
		}
	}
	m.ifLeading((*leader).continueTransfer)
}

// mayTick reports whether raft gets its next tick.
func (l *leader) mayTick() bool {
	l.resume() // the voters may have changed

	q := election.Quorum{Voters: l.electorate(), Hop: l.hop()}
	q.Connected = q.IsMajority(func(id uint64) bool {
		f := l.follower(id)
		return f != nil && f.contact.Connected && !f.interrupted
	})
	return l.patience.Tick(q, l.now)
}

// noteMessage inspects a message from another member before raft processes it.
func (l *leader) noteMessage(msg *pb.Message) {
	switch kind := msg.GetType(); {
	case kind == pb.MsgPreVote:
		l.patience.Challenged()
	case (kind == pb.MsgHeartbeatResp || kind == pb.MsgAppResp) && msg.GetTerm() == l.term:
		l.follower(msg.GetFrom()).interrupted = false
		l.patience.Answered(msg.GetFrom())
		l.resume()
	}
}

// resume ends this leader's silence, if a majority is active.
func (l *leader) resume() {
	if extension := l.patience.Resume(l.electorate(), l.now); extension > 0 {
		l.leases.Extend(extension)
	}
}

// hasLostMajority reports whether the status names no leader, although raft still leads.
func (l *leader) hasLostMajority() bool { return l.patience.HasLostMajority(l.hop(), l.now) }

// memberCrashed is called when the process of a member has certainly or probably died. If it was
// the leader, this node forgets it, so that it grants its vote at once.
func (m *member) memberCrashed(id uint64, why string) {
	defer m.late.Note(m.name(id), late.Report{})
	if id != m.lead || id == m.id {
		return
	}

	m.log.Info("the leader has crashed", "leader", m.name(id), "reason", why)
	m.history.lost = m.name(id) + " has crashed: " + why
	m.forgetLeader()
	m.timer.LeaderLost(m.electionFacts(), m.now)
	m.runPlan(m.campaign.InTurn(m.standing(), m.electorate(), id))
}

// campaignAtStart lets a starting cluster elect a leader without waiting for the election timeout. It
// is called for each new connection, and does nothing once this node has seen a leader or another
// election. Voters that have a leader ignore the campaign.
func (m *member) campaignAtStart() {
	if m.hadLeader.Load() || m.node.BasicStatus().GetTerm() != m.termAtStart {
		return
	}

	voters := m.electorate()
	if voters.IsMajority(func(id uint64) bool { p := m.peer(id); return p != nil && p.contact.Connected }) {
		m.runPlan(m.campaign.InTurn(m.standing(), voters, raft.None))
	}
}

// meetRival inspects a request for a vote or a pre-vote, and handles a campaign that competes with this
// node's.
func (m *member) meetRival(request *pb.Message) {
	s := m.node.BasicStatus()
	crossed := request.GetType() == pb.MsgPreVote && s.RaftState == raft.StatePreCandidate && request.GetTerm() == s.GetTerm()+1
	split := request.GetType() == pb.MsgVote && s.RaftState == raft.StateCandidate && request.GetTerm() == s.GetTerm()
	if !crossed && !split {
		return
	}

	m.campaign.Meet(m.candidates(request))
	if split {
		m.runPlan(m.campaign.Split(m.standing()))
	}
}

// candidates returns this node, and the sender of a request for a vote or a pre-vote.
func (m *member) candidates(request *pb.Message) (self, rival election.Candidate) {
	self = election.Candidate{ID: m.id, LastIndex: m.store.LastIndex()}
	self.LastTerm, _ = m.store.Log().Term(self.LastIndex) // always known
	return self, election.Candidate{ID: request.GetFrom(), LastTerm: request.GetLogTerm(), LastIndex: request.GetIndex()}
}

// joinElection lets raft grant a vote, which raft would withhold while it hears from a leader. The
// candidate has already won the pre-vote, so it will depose that leader as soon as they exchange a
// message (S15).
func (m *member) joinElection(request *pb.Message) {
	self, rival := m.candidates(request)
	if request.GetTerm() > m.node.BasicStatus().GetTerm() && m.votes(rival.ID) && rival.CompareLog(self) >= 0 {
		m.forgetLeader()
	}
}

func (m *member) forgetLeader() {
	if err := m.node.ForgetLeader(); err != nil {
		m.log.Debug("raft does not forget the leader", "error", err)
	}
}

func (m *member) standing() election.Standing {
	return election.Standing{
		Term:      m.node.BasicStatus().GetTerm(),
		HasLeader: m.lead != raft.None,
		Unsynced:  !m.store.IsSynced(),
		Response:  m.timer.Response(),
		Winnable:  m.links.IsMajority(m.links.Count(m.links.MayReach) - 1),
		Hop:       min(m.hop(), m.electorsDelay()),
	}
}

// runPlan carries out a plan for early campaigns, and cancels the previous plan.
func (m *member) runPlan(plan election.Plan) {
	if m.campaignDue != nil {
		m.campaignDue.Stop()
		m.campaignDue = nil
	}
	if plan.Campaign {
		if err := m.node.Campaign(); err != nil {
			m.log.Debug("raft does not campaign", "error", err)
		}
	}
	if plan.Wait == election.Never {
		return
	}

	if plan.Jitter > 0 {
		plan.Wait += rand.N(plan.Jitter)
	}
	var timer *time.Timer
	timer = time.AfterFunc(plan.Wait, func() {
		m.inbox.do(func() {
			if m.campaignDue == timer {
				m.runPlan(m.campaign.Due(m.standing()))
			}
		})
	})
	m.campaignDue = timer
}

// abstains reports whether this voter holds back its requests for pre-votes, because the network loses
// its large packets. Its small packets still arrive, and the entries that it could not commit make its
// log the longest. So it would win the election, and fail again as leader.
func (m *member) abstains() bool {
	if m.lead != raft.None || m.links.Leaderless() > timeouts.Abstention || m.links.DescribeBlocked() == "" {
		return false
	}

	return slices.ContainsFunc(m.conf.GetVoters(), func(id uint64) bool {
		p := m.peer(id)
		return p != nil && m.links.Hears(p.link) && m.links.IsMajority(int(p.link.Report().Reach))
	})
}
