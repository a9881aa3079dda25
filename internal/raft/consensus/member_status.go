package consensus

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/planner"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state"
)

// publish updates what Status and others read without raftMu.
func (m *member) publish() {
	basic := m.node.BasicStatus()
	if m.memberList == nil || !m.manyLearners.Load() || m.tick%timeouts.ElectionTicks == 0 {
		members := m.appendMembers(make([]MemberStatus, 0, election.MaxVoters))
		if m.leader != nil && basic.RaftState == raft.StateLeader {
			m.leader.addProgress(members)
		}
		if !slices.Equal(members, m.memberList) {
			m.memberList = append([]MemberStatus(nil), members...)
		}
	}

	s := m.newStatus()
	s.State, s.RaftID, s.Members = m.describeState(basic.RaftState), m.id, m.memberList
	s.Committed, s.SnapshotIndex = basic.GetCommit(), m.snapshots.index
	s.Problem, s.UndetectableCrashes = m.links.Problem(), m.undetectable
	if m.lead != raft.None {
		s.Stranded = m.links.StrandedNames()
	}
	if m.leader != nil {
		s.Pending = m.leader.pending
		if m.leader.hasLostMajority() {
			s.State, s.Leader = "candidate", ""
		}
	}
	m.setStatus(s)
}

func (m *member) describeState(s raft.StateType) string {
	switch {
	case s == raft.StateLeader:
		return "leader"
	case s != raft.StateFollower:
		return "candidate"
	case m.isLearner():
		return "learner"
	case !inConfState(m.conf, m.id):
		return "joining"
	}
	return "follower"
}

func (m *member) appendMembers(all []MemberStatus) []MemberStatus {
	members := m.machine.Cluster().GetMembers()
	all = slices.Grow(all, len(members))
	for _, mb := range members {
		s := m.newMemberStatus(mb)
		if p := m.peer(s.RaftID); p == nil { // this node
			s.Connected, s.FeatureLevel = true, state.Feature
		} else {
			s.Connected = p.pipes.Load().up() && m.links.IsUp(p.link)
			if p.contact.Connected {
				s.FeatureLevel = p.feature
			}
			if t := p.transfer; t != nil {
				s.SnapshotSent, s.SnapshotTotal = t.sent.Load(), t.total.Load()
			}
		}
		all = append(all, s)
	}
	return all
}

// addProgress adds the verdicts, and how much of the log each member has.
func (l *leader) addProgress(members []MemberStatus) {
	last := l.store.LastIndex()
	for i := range members {
		s := &members[i]
		if s.RaftID == l.id {
			s.Match, s.Active, s.Verdict = last, true, verdict.Works.String()
		} else if f := l.follower(s.RaftID); f != nil && f.role != planner.Admitted {
			s.Match, s.Lag = f.match, last-min(last, f.match)
			s.Active, s.Verdict, s.Cause, s.Failing = f.Verdict != verdict.Silent, f.Verdict.String(), f.Cause, f.Failing
			if s.Voter {
				s.Reach = int(f.link.Report().Reach)
			}
			s.Connected = s.Connected && s.Active && (!s.Voter || l.patience.IsActive(s.RaftID) || !l.hasLostMajority())
		}
	}
}

// completeStatus implements role.
func (m *member) completeStatus(s *Status) {
	s.Problem = cmp.Or(s.Problem, m.store.Shortage(), m.snapshotProblem.String())
	s.DiskFull = m.store.Shortage() != ""
	if m.store.InMemory() {
		return
	}

	stats := m.store.Stats()
	s.LogBytes, s.SyncP50, s.SyncP99 = stats.DiskBytes, stats.SyncP50, stats.SyncP99
	s.Syncs, s.SyncTime, s.SlowSyncs = stats.Syncs, stats.SyncTime, stats.SlowSyncs
	if meta, ok := m.store.Snapshots().Latest(); ok {
		s.SnapshotBytes = meta.Size
	}
}
