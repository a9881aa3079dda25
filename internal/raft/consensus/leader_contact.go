package consensus

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// contactTime is how long a node counts as in contact after it has heard from the leader. That outlasts
// an ordinary election.
const contactTime = time.Second

// IsInContact reports whether this node has heard from the leader within the last second, and has
// applied the entries that it knew of a second ago. Then its state is probably current, but only
// a read index proves that (S10). It does not block.
func (c *core) IsInContact() bool {
	now := c.clock()
	return int64(now) < c.contactUntil.Load() && c.backlog.Age(c.lastApplied.Load(), now) < contactTime
}

// noteContact notes that this node has heard from the leader. It does not need raftMu.
func (c *core) noteContact(now time.Duration) { c.contactUntil.Store(int64(now + contactTime)) }

// noteContactBy looks at a message of another member. A leader is in contact while members answer it.
func (m *member) noteContactBy(msg *pb.Message) {
	if msg.GetFrom() == m.lead || m.lead == m.id && msg.GetType() == pb.MsgHeartbeatResp {
		m.noteContact(m.now)
	}
}

// noteSoleVoter is called on each tick. A sole voter needs no answers to lead.
func (m *member) noteSoleVoter() {
	if m.lead == m.id && len(m.voters()) == 1 {
		m.noteContact(m.now)
	}
}
