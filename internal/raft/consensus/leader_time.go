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
// Agreed time is the cluster's clock, in milliseconds since the bootstrap (S17). The expiry of keys
// and the ages of locks and shards are measured in agreed time. It does not depend on any wall
// clock.
//
// The leader writes the time into each entry that it proposes. The state machine keeps the highest
// time that it has applied, so its time never goes back. Between entries, each node keeps an
// estimate (agreedClock in agreed_time.go): the latest value that the node has received, plus the
// time that has passed since then on its own monotonic clock. A leader proposes its estimate, so a
// new leader continues where the old one stopped. While keys have TTLs, an idle leader proposes
// entries just to record the time (timeEntryDue).
//
// Estimates can disagree after an outage. A node that has restarted resumes from the last time in
// its log, while a node that kept running has counted the whole outage. Suppose that the restarted
// node leads first, and the other node later. If the other node had kept its estimate, agreed time
// would jump ahead, and keys that were written under the first leader would expire early. So the
// leader states its estimate in each append, snapshot and heartbeat, and in each view, the message
// that tells an observer who votes and who leads. The other nodes follow the leader's estimate,
// even backwards.
//
// Three methods set the estimate:
//
//   - update() takes the time of an applied entry or snapshot. Observers always call it. A member
//     calls it until the member has adopted the time of the current term's leader. A leader stops
//     calling it after applying an entry of its own term. Otherwise the leader's estimate would
//     fall behind by the time that each commit takes.
//   - limit() only moves the estimate back. A member calls it when writes arrive from a new leader,
//     that is, a leader whose entries the member has not begun to apply. So when a member stores a
//     leader's writes, the member's estimate is no longer ahead of that leader's. Messages without
//     writes do not move the estimate back. Such a message might have waited in a connection until
//     a partition healed, and its old time would look like the time of a restarted leader.
//   - adopt() follows the times that the leader states. A member begins to call it after applying
//     an entry of that leader's term. Observers call it for each view from the leader. They get a
//     view at each election and on each new connection. The first value that the leader states in a
//     term replaces the estimate. Later values move the estimate forward if the estimate is behind.
//
// Two corrections keep the estimate close to the leader's:
//
//   - For late messages. A time that is behind the estimate has usually spent a while in transit.
//     So update() and adopt() normally do not step back to that time, which would lengthen TTLs.
//     The first value that the leader states in a term can arrive late too. The next heartbeat then
//     moves the estimate forward.
//   - For clock drift. This node's clock might run faster than the leader's. So update() steps back
//     if the difference is small enough for drift to explain it. adopt() subtracts the possible
//     drift whenever the leader states a time.
//
// An estimate can therefore step back, although the state machine's time does not. Code that
// subtracts from an estimate must treat a negative result as 0.
//
// Reads compute the remaining TTL of a key from a separate estimate, readClock. That estimate
// follows only the applied entries. It is reset once in each term, by the first entry that carries
// a new time. If an entry arrives late, reads show TTLs that are too long by that delay.

// leaderTimeField is the number of the protobuf field that carries the leader's estimate. Raft's
// messages do not define this field, so raft ignores it.
const leaderTimeField protowire.Number = 1000

// addLeaderTime writes this node's estimate into an append, a snapshot or a heartbeat.
func (m *member) addLeaderTime(msg *pb.Message) {
	setLeaderTime(msg, m.agreedTime.now(m.clock()))
}

func setLeaderTime(msg *pb.Message, agreed uint64) {
	field := protowire.AppendTag(make([]byte, 0, 16), leaderTimeField, protowire.VarintType)
	msg.ProtoReflect().SetUnknown(protowire.AppendVarint(field, agreed))
}

// leaderTime returns the time that setLeaderTime has written, and false if the message has no time.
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
		// This member has not applied an entry of this term yet. Its log might still have writes
		// that the leader lacks, and the TTLs of those writes count from an earlier time. So the
		// estimate must not move forward.
		m.agreedTime.limit(agreed, m.clock())
	}

	// Shards copy Status.AgreedTime into their records. If the estimate has stepped back, the
	// published status still has the later time. So publish the status at once instead of at the
	// next tick.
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
// sent the view. Without this adjustment, an observer that kept running during an outage would add
// the length of the outage to the ages of all later locks and shards.
func (o *observer) takeLeaderTime(from uint64, v view) {
	if v.Time != 0 && v.Leader == from && v.Term >= o.agreedTime.term {
		o.agreedTime.adopt(v.Time, v.Term, o.clock())
	}
}

// adopt takes the time that a leader has stated. It is called only after this node has begun to
// apply that leader's entries.
//
// The first value that the leader states in a term replaces the estimate, even if that is a step
// back. For each later value, adopt first moves the estimate back by the drift that is possible
// since the previous value. So a fast clock never gets ahead of the leader's. If the stated value
// is then ahead of the estimate, it replaces the estimate. If the value is behind, its message has
// arrived late, and the estimate stays.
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

// limit moves the estimate back to a leader's time if the estimate is ahead of that time.
func (c *agreedClock) limit(agreed uint64, clock time.Duration) {
	if agreed < c.now(clock) {
		c.base, c.at, c.heard = agreed, clock, agreed
	}
}
