package consensus

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/mutation"
)

// # Agreed time
//
// Agreed time is the cluster's clock, in milliseconds since the bootstrap (S17). Keys expire by it,
// and it gives the ages of locks and shards. It does not depend on any wall clock.
//
// The leader writes the time into each entry that it proposes. The state machine keeps the highest
// time that it has applied, so its time never goes back. Between entries, each node keeps an
// estimate (agreedClock in agreed_time.go): the last time that it has heard, plus what its own
// monotonic clock has counted since. A leader proposes its estimate, so a new leader continues
// where the old one stopped. While keys have TTLs, an idle leader proposes entries just to record
// the time (timeEntryDue).
//
// Estimates can disagree after an outage. A node that has restarted resumes from the last time in
// its log, while a node that kept running has counted the whole outage. Suppose that the restarted
// node leads first, and the other node later. If the other node had kept its estimate, agreed time
// would jump ahead, and keys that were written in between would expire early. So the leader states
// its estimate in each append, snapshot and heartbeat, and in the views that it sends to observers.
// The other nodes follow it, even backwards.
//
// Three methods set the estimate:
//
//   - update takes the time of an applied entry or snapshot. Observers always call it. A member
//     calls it until it has adopted the time of the current term's leader. An established leader
//     does not call it, or it would lose the time that each commit takes.
//   - limit only steps back. A member calls it when a new leader sends writes, before the member
//     has applied an entry of that leader's term. So no member has a leader's writes together with
//     a later time. Messages without writes cause no step: they may have waited in a connection
//     until a partition healed, and would look like those of a restarted leader.
//   - adopt follows the leader's statements once the member has applied an entry of that term.
//     Observers call it for each view from the leader, which they get at each election and on each
//     new connection. The first statement of a term replaces the estimate. Later ones move it
//     forward if it is behind.
//
// Two corrections keep the estimate close to the leader's:
//
//   - For late messages. A time that is behind the estimate has usually spent a while in transit,
//     so update and adopt do not step back to it. That would lengthen TTLs. Likewise, if the first
//     statement of a term was late, the next heartbeat moves the estimate forward.
//   - For clock drift. This node's clock may run faster than the leader's. So update does accept a
//     time that is behind by no more than the possible drift, and adopt subtracts the possible
//     drift at each statement.
//
// An estimate can therefore step back, although the state machine's time does not. Code that
// subtracts from an estimate must treat a negative result as 0.
//
// Reads compute the remaining TTL of a key from a separate estimate, readClock. It follows only the
// applied entries, and starts over with the first new time of each term. If an entry arrives
// late, reads show TTLs that are too long by that delay.

// leaderTimeField is the number of the protobuf field that carries the leader's estimate. Raft's
// messages do not define this field, so raft and releases before 0.11.0 ignore it.
const leaderTimeField protowire.Number = 1000

// addLeaderTime writes this node's estimate into an append, a snapshot or a heartbeat.
func (m *member) addLeaderTime(msg *pb.Message) {
	setLeaderTime(msg, m.agreedTime.now(m.clock()))
}

func setLeaderTime(msg *pb.Message, agreed uint64) {
	field := protowire.AppendTag(make([]byte, 0, 16), leaderTimeField, protowire.VarintType)
	msg.ProtoReflect().SetUnknown(protowire.AppendVarint(field, agreed))
}

// leaderTime returns what setLeaderTime has written, and false if the message has no time.
func leaderTime(msg *pb.Message) (uint64, bool) {
	fields := msg.ProtoReflect().GetUnknown()
	if len(fields) == 0 {
		return 0, false
	}

	number, kind, n := protowire.ConsumeTag(fields)
	if number != leaderTimeField || kind != protowire.VarintType {
		return 0, false
	}
	agreed, n := protowire.ConsumeVarint(fields[n:])
	return agreed, n > 0
}

// takeLeaderTime adjusts this member's estimate to the time in a message. It ignores messages from
// a former leader.
func (m *member) takeLeaderTime(msg *pb.Message) {
	agreed, ok := leaderTime(msg)
	if !ok || msg.GetTerm() < m.node.BasicStatus().GetTerm() || mutation.Bug(mutation.KeepOwnTime) {
		return
	}

	isNew := msg.GetTerm() != m.agreedTime.term
	switch {
	case msg.GetTerm() == m.machine.Term():
		m.agreedTime.adopt(agreed, msg.GetTerm(), m.clock())
	case mayHaveWrites(msg):
		// This member has not applied an entry of this term yet. Its log may still have writes that
		// the leader lacks, whose TTLs count from an earlier time. So the estimate must not move
		// forward.
		m.agreedTime.limit(agreed, m.clock())
	}

	// Shards copy Status.AgreedTime into their records. After a step back, publish the status at
	// once instead of at the next tick.
	if isNew && m.agreedTime.now(m.clock()) < m.status.Load().AgreedTime {
		m.publish()
	}
}

// mayHaveWrites reports whether msg is a snapshot, or has an entry with data. A new leader sends no
// such message to a member before that member has answered.
func mayHaveWrites(msg *pb.Message) bool {
	hasData := func(e *pb.Entry) bool { return len(e.GetData()) > 0 }
	return msg.GetType() == pb.MsgSnap || slices.ContainsFunc(msg.GetEntries(), hasData)
}

// takeLeaderTime adjusts this observer's estimate to the time in a view, if the leader itself has
// sent the view. Otherwise an observer that has counted an outage would add it to the ages of all
// later locks and shards.
func (o *observer) takeLeaderTime(from uint64, v view) {
	if v.Time != 0 && v.Leader == from && v.Term >= o.agreedTime.term {
		o.agreedTime.adopt(v.Time, v.Term, o.clock())
	}
}

// adopt takes the time that a leader has stated, once this node applies that leader's entries. The
// first time of a term replaces the estimate, even if that is a step back. A later time that is
// behind the estimate has arrived late, and does not replace it. adopt only subtracts the drift
// that is possible between the two statements, so that a fast clock never gets ahead of the
// leader's.
func (c *agreedClock) adopt(agreed, term uint64, clock time.Duration) {
	if term != c.term {
		*c = agreedClock{base: agreed, at: clock, heard: agreed, term: term}
	}
	if agreed <= c.heard {
		return
	}

	passed := time.Duration(agreed-c.heard) * time.Millisecond // by the leader's clock, which may be slow
	c.at += drift(passed + drift(passed))
	if c.heard = agreed; agreed > c.now(clock) {
		c.base, c.at = agreed, clock
	}
}

// limit steps back to the time of a leader if this node is ahead of it.
func (c *agreedClock) limit(agreed uint64, clock time.Duration) {
	if agreed < c.now(clock) {
		c.base, c.at, c.heard = agreed, clock, agreed
	}
}
