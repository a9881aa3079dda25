package consensus

import (
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/timeline"
)

// Raft keeps a leader while a majority answers its heartbeats, even if its entries are lost or a
// voter is cut off from it. So the leader compares its links (links.go) with those that the other
// voters report, and hands over to one that more nodes reach. If none is better, nothing moves.

const (
	// forgetMoves is how long all must be well before earlier moves delay no further one.
	forgetMoves = 30 * time.Second
	// maxAbstention is how long a voter with blocked links leaves an election to the others.
	maxAbstention = 10 * time.Second
)

// reach is how many nodes a voter reaches.
type reach struct {
	voters   int // including itself
	stranded int // nodes without a vote that have no leader
}

// reportsToMove returns how many consecutive reports must show a voter with the reach other before
// a leader hands over to it, or 0 if that voter is no better. The number doubles with each of the
// leader's recent moves: up to 8 s for voters, and to 9 minutes for other nodes, whose wishes may
// contradict each other for good.
func reportsToMove(leader, other reach, recent moves) int {
	switch {
	case other.voters > leader.voters:
		return 2 << min(recent.forVoters, 3)
	case other.voters == leader.voters && other.stranded > leader.stranded:
		return 4 << min(recent.forStranded, 8)
	}
	return 0
}

// moves counts how often this node has handed over recently, for the sake of voters and of stranded
// nodes.
type moves struct {
	forVoters, forStranded int
	// The times of the last move for voters, and of the last sign of a stranded node.
	voterMove, strandedSeen time.Duration
}

// update forgets the moves that are long past.
func (m *moves) update(stranded bool, now time.Duration) {
	if now-m.voterMove > forgetMoves {
		m.forVoters = 0
	}
	if now-m.strandedSeen > forgetMoves {
		m.forStranded = 0
	}
	if stranded {
		m.strandedSeen = now
	}
}

func (m *moves) add(forVoters bool, now time.Duration) {
	if forVoters {
		m.forVoters, m.voterMove = m.forVoters+1, now
	} else {
		m.forStranded++
	}
}

// compareReach is called with each report of a voter.
func (l *leader) compareReach(p *peer) {
	f, r, links := l.follower(p.GetRaftId()), p.link.report, &l.member.links
	own := reach{voters: links.count(links.mayReach), stranded: len(links.stranded)}
	needed := reportsToMove(own, reach{int(r.Reach), int(r.Stranded)}, l.member.moves)

	committed := f.committedAtReport
	f.committedAtReport = l.applied
	if needed == 0 || !l.couldLead(f, committed) || mutation.Bug(mutation.KeepLeader) {
		f.better = 0
		return
	}

	if f.better > 0 && links.now-f.betterAt < reportInterval/2 {
		return // reports that have queued up during a pause count as one
	}

	f.betterAt = links.now
	if f.better++; f.better >= needed {
		l.member.moves.add(int(r.Reach) > own.voters, links.now)
		l.moveTo(f, links.isMajority(own.voters))
	}
}

// couldLead reports whether a voter has the same voters as this node and the log up to an index,
// reaches a majority, and does not stop.
func (l *leader) couldLead(f *follower, index uint64) bool {
	r := f.link.report
	return r.Configuration == l.machine.Cluster().GetConfiguration().GetIndex() &&
		l.progress()[f.GetRaftId()].Match >= index &&
		l.member.links.isMajority(int(r.Reach)) &&
		!l.member.settling.isStopping(f.peer)
}

// moveTo hands leadership over to a voter that more nodes reach.
func (l *leader) moveTo(to *follower, hasMajority bool) {
	for _, f := range l.followers {
		f.better = 0
	}

	cause := l.describeReach()
	l.log.Warn("transferring leadership to a voter that more nodes reach", "to", to.GetName(), "reason", cause)
	l.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Election,
		Text:  l.name(l.id) + " hands leadership over to " + l.name(to.GetRaftId()),
		Cause: cause,
	})

	if hasMajority && l.member.links.mayReach(to.peer) {
		l.transferLeadership(to.GetRaftId())
		return
	}

	// Raft's transfer waits until the voter has the whole log, which may never arrive. This begins
	// the election at once. Votes still go only to a candidate with all committed entries.
	l.member.sendMessage(&pb.Message{
		Type: pb.MsgTimeoutNow.Enum(),
		From: new(l.id),
		To:   new(to.GetRaftId()),
		Term: new(l.term),
	})
}

// describeReach says which nodes this leader does not reach.
func (l *leader) describeReach() string {
	var missed []string
	for _, id := range l.conf.GetVoters() {
		switch p := l.member.peer(id); {
		case p == nil:
		case p.link.blocked:
			missed = append(missed, "its large packets to "+l.name(id)+" are lost")
		case !l.member.links.mayReach(p):
			missed = append(missed, "its link to "+l.name(id)+" does not work")
		}
	}

	if len(missed) == 0 {
		return "learners or observers do not reach it"
	}
	return strings.Join(missed, "; ")
}

// abstains reports whether this voter keeps its pre-votes back. Its small packets arrive, and the
// entries that it could not commit make its log the longest: it would win, and fail again.
func (m *member) abstains() bool {
	links := &m.links
	if m.lead != raft.None || links.now-links.leaderSeen > maxAbstention || links.describeBlocked() == "" {
		return false
	}

	return slices.ContainsFunc(m.conf.GetVoters(), func(id uint64) bool {
		p := m.peer(id)
		return p != nil && links.hears(p) && links.isMajority(int(p.link.report.Reach))
	})
}
