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
// So the leader first waits, without ticks, entries and read rounds. To the other nodes that is the
// same as a step down: those that are not late elect another leader. If the answers arrive, it goes on.
type patience struct {
	ticks int           // of raft, in this term
	since time.Duration // when the wait began, 0 unless the leader waits
	spent bool          // no further wait before a majority has answered
}

func (p *patience) waits() bool { return p.since != 0 }

// end ends a wait, because something shows that the voters are not just late.
func (p *patience) end() { p.spent, p.since = p.spent || p.waits(), 0 }

// noteMessage takes a message of another member before raft does.
func (l *leader) noteMessage(msg *pb.Message) {
	switch p, kind := &l.patience, msg.GetType(); {
	case kind == pb.MsgPreVote: // its sender may need this node's vote
		p.end()
	case (kind == pb.MsgHeartbeatResp || kind == pb.MsgAppResp) && msg.GetTerm() == l.term:
		l.follower(msg.GetFrom()).activeUntil = p.ticks + l.electionTicks
		if (p.waits() || p.spent) && l.hasActiveMajority() {
			p.since, p.spent = 0, false
		}
	}
}

// isActive reports whether a member has answered recently enough for raft's next tick.
func (l *leader) isActive(id uint64) bool {
	f := l.follower(id)
	return id == l.id || f != nil && l.patience.ticks < max(f.activeUntil, l.electionTicks-1)
}

func (l *leader) hasActiveMajority() bool {
	active := 0
	for _, id := range l.voters() {
		if l.isActive(id) {
			active++
		}
	}
	return l.links.IsMajority(active)
}

// mayTick reports whether raft gets its next tick. lost says that the answers may have been lost
// with a connection.
func (l *leader) mayTick(lost bool) bool {
	p := &l.patience
	if !p.spent && !l.hasActiveMajority() && !mutation.Bug(mutation.StepDownAtOnce) {
		now := l.clock()
		if p.since = cmp.Or(p.since, now); !lost && now-p.since < timeouts.Stale+timeouts.RoundHops*l.hop() {
			return false
		}
	}

	p.end()
	p.ticks++
	return true
}

// hasLostMajority reports whether this leader would have stepped down without its patience. The
// status then names no leader.
func (l *leader) hasLostMajority() bool {
	p := &l.patience
	return p.spent || p.waits() && l.clock()-p.since >= timeouts.Election/2+l.hop()
}
