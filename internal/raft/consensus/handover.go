package consensus

import (
	"fmt"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/handover"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/timeline"
)

// This file gives package handover its facts, and carries out what it decides.

func (l *leader) handoverFacts() *handover.Facts {
	f := &handover.Facts{
		Majority:    len(l.voters())/2 + 1,
		Reach:       l.links.Count(l.links.MayReach),
		ProbeLead:   l.links.ProbeLead(),
		Distance:    l.distance,
		Delay:       l.late.Delay(),
		Peak:        l.late.Peak(),
		ShortestTTL: l.shortestTTL(),
	}
	if commit := l.store.Hard().Commit; !l.store.IsDurable(commit) || l.store.UsableCommit() < commit {
		f.Write = l.store.Busy()
	}

	for _, id := range l.voters() {
		if other := l.follower(id); other != nil {
			f.Others = append(f.Others, l.voterFacts(other, f.Delay))
		}
	}
	return f
}

func (l *leader) voterFacts(f *follower, ownDelay time.Duration) handover.Voter {
	v := handover.Voter{
		ID:             f.GetRaftId(),
		Verdict:        f.Verdict,
		Stopping:       l.settling.isStopping(f.peer),
		Match:          f.match,
		Silence:        l.links.Silence(f.link),
		Distance:       f.distance,
		Blocked:        !l.links.MayReach(f.link),
		Behind:         f.behind,
		Delay:          l.late.Of(l.name(f.GetRaftId())),
		EarlierRelease: f.feature < state.StretchFeature,
	}
	if r := f.link.Report(); r.Configuration == l.machine.Cluster().GetConfiguration().GetIndex() {
		v.Reach = int(r.Reach)
	}

	v.Election = l.electorate().MajorityTime(func(id uint64) time.Duration {
		if id == v.ID {
			return ownDelay // as the successor sees the voters
		}
		return l.late.Of(l.name(id))
	})
	return v
}

// shortestTTL returns that of the members' own sessions.
func (l *leader) shortestTTL() time.Duration {
	shortest := election.Never
	for _, mb := range l.machine.Cluster().GetMembers() {
		for s := range l.machine.SessionsOf(mb.GetRaftId()) {
			shortest = min(shortest, time.Duration(s.TTL)*time.Millisecond)
		}
	}
	return shortest
}

// considerHandover is called on each tick.
func (l *leader) considerHandover() {
	f := l.handoverFacts()
	l.handover.WatchReach(f, l.links.Now())

	if l.handover.LeavesDisk(f, l.now) && l.transferLeadership(raft.None) {
		l.handover.SpendSpeed(l.now)
		cause := describeStall(l.store.Shortage(), f.Write, f.Write.Truncate(timeouts.Tick))
		l.log.Warn("transferring leadership to a voter with a faster disk", "reason", cause)
		l.timeline.Add(timeline.Event{Kind: timeline.Election, Text: l.name(l.id) + " gives up leadership", Cause: cause})
	}

	if to := l.handover.LeavesProgram(f, l.now); to != raft.None && l.transferLeadership(to) {
		l.handover.SpendSpeed(l.now)
		cause := fmt.Sprintf("its program keeps all processors busy, so it runs %v late", f.Delay.Round(time.Millisecond))
		l.log.Info("transferring leadership to a voter that has time", "to", l.name(to), "reason", cause)
		l.recordMove(to, cause)
	}
}

// compareReach is called with each report of a member. steady is false if it follows a silence.
func (l *leader) compareReach(f *follower, steady bool) {
	f.behind, f.committedAtReport = f.match < f.committedAtReport, l.applied
	to := f.GetRaftId()
	move, forced := l.handover.CompareReach(l.handoverFacts(), to, steady, l.links.Now(), l.now)
	if !move {
		return
	}

	cause := l.describeReach()
	l.log.Warn("transferring leadership to a voter that more voters reach", "to", f.GetName(), "reason", cause)
	l.recordMove(to, cause)
	if forced {
		l.member.sendMessage(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: new(l.id), To: &to, Term: new(l.term)})
	} else {
		l.transferLeadership(to)
	}
}

// transferLeadership begins to transfer leadership to a voter, or to the best one if to is raft.None.
func (l *leader) transferLeadership(to uint64) bool {
	l.judge()
	if to = l.handover.Transfer(l.handoverFacts(), to, l.now); to != raft.None {
		l.node.TransferLeader(to)
	}
	return to != raft.None
}

// continueTransfer is called after raft's ticks, which give a transfer up after an election timeout.
func (l *leader) continueTransfer() {
	if !l.handover.IsTransferring() || l.node.BasicStatus().LeadTransferee != raft.None {
		return
	}
	if to := l.handover.Prolong(l.handoverFacts(), l.now); to != raft.None {
		l.node.TransferLeader(to)
	}
}

func (l *leader) recordMove(to uint64, cause string) {
	l.timeline.Add(timeline.Event{Kind: timeline.Election, Text: l.name(l.id) + " hands leadership over to " + l.name(to), Cause: cause})
}

// describeReach says which voters this leader does not reach.
func (l *leader) describeReach() string {
	var missed []string
	for _, id := range l.conf.GetVoters() {
		switch p := l.peer(id); {
		case p == nil:
		case p.link.IsBlocked():
			missed = append(missed, "its large packets to "+l.name(id)+" are lost")
		case !l.links.MayReach(p.link):
			missed = append(missed, "its link to "+l.name(id)+" does not work")
		}
	}
	return strings.Join(missed, "; ")
}
