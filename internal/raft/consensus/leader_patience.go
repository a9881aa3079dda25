package consensus

import (
	"cmp"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// patience keeps a leader in its term while a majority may only be late (S22). Raft steps down after
// an election timeout without answers. But voters whose program has just become busy cannot say so in
// time, and their election would outlast all sessions.
//
// So the leader first falls silent, and raft gets no ticks. To the other nodes that is the
// same as a step down: those that are not late elect another leader. If the answers arrive, it goes on.
type patience struct {
	ticks int // of raft, in this term
	// These last until a majority answers.
	since time.Duration // when the leader fell silent, or 0
	spent bool          // raft may step down: something shows that the voters are not just late
}

func (p *patience) isSilent() bool { return p.since != 0 }

// noteMessage takes a message of another member before raft does.
func (l *leader) noteMessage(msg *pb.Message) {
	switch p, kind := &l.patience, msg.GetType(); {
	case kind == pb.MsgPreVote && p.isSilent(): // its sender may need this node's vote
		p.spent = true
	case (kind == pb.MsgHeartbeatResp || kind == pb.MsgAppResp) && msg.GetTerm() == l.term:
		f := l.follower(msg.GetFrom())
		f.activeUntil, f.interrupted = p.ticks+l.electionTicks, false
		if p.isSilent() && l.hasActiveMajority() {
			l.leases.Extend(l.clock() - p.since + timeouts.Election)
			p.since, p.spent = 0, false
		}
	}
}

// isActive reports whether a member has answered recently enough for raft's next tick.
func (l *leader) isActive(f *follower) bool {
	return l.patience.ticks < max(f.activeUntil, l.electionTicks-1)
}

func (l *leader) hasActiveMajority() bool { return l.isMajority(l.isActive) }

// isMajority reports whether this node and the voters that match are a majority, in a joint change
// of both halves.
func (l *leader) isMajority(match func(*follower) bool) bool {
	for _, voters := range [][]uint64{l.conf.GetVoters(), l.conf.GetVotersOutgoing()} {
		matching := 0
		for _, id := range voters {
			if f := l.follower(id); id == l.id || f != nil && match(f) {
				matching++
			}
		}
		if len(voters) > 0 && 2*matching <= len(voters) {
			return false
		}
	}
	return true
}

// mayBeLate reports whether a majority can still answer, because its connections have lasted since
// its last answers.
func (l *leader) mayBeLate() bool {
	return l.isMajority(func(f *follower) bool { return f.contact.Connected && !f.interrupted })
}

// mayTick reports whether raft gets its next tick.
func (l *leader) mayTick() bool {
	p := &l.patience
	if !p.spent && !l.hasActiveMajority() && l.mayBeLate() && !mutation.Bug(mutation.StepDownAtOnce) {
		now := l.clock()
		if p.since = cmp.Or(p.since, now); now-p.since < timeouts.Stale+timeouts.RoundHops*l.hop() {
			return false
		}
	}

	p.spent = p.isSilent()
	p.ticks++
	return true
}

// hasLostMajority reports whether this leader would have stepped down without its patience. The
// status then names no leader.
func (l *leader) hasLostMajority() bool {
	return l.patience.isSilent() && l.clock()-l.patience.since >= timeouts.Election/2+l.hop()
}
