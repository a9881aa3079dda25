package consensus

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/mutation"
)

// A leader that has restarted has not counted the outage, and another member may have. If that
// member kept its estimate and led later, agreed time would jump ahead, and keys would expire early.
// So the leader states its time, and members follow it, even backwards (S17). Each append and each
// snapshot has the time, so that no member has a leader's writes without it. Heartbeats correct the
// time of a message that has arrived late.
//
// A message can wait in a connection until a partition heals, and then looks like the message of a
// leader that has restarted. So a member steps back only as far as the writes in its log require.

// leaderTimeField is the protobuf field with that time. Raft's messages do not define it, so raft
// and releases before 0.11.0 ignore it.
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

// takeLeaderTime follows the time in a message, unless a former leader has sent it.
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
		// This log may still have writes that the leader lacks, with TTLs from an earlier time.
		m.agreedTime.limit(agreed, m.clock())
	}

	// Shards write the time of the status into their records, so it must not wait for the next tick.
	if isNew && m.agreedTime.now(m.clock()) < m.status.Load().AgreedTime {
		m.publish()
	}
}

// mayHaveWrites is false for all that a new leader sends to a member that does not answer.
func mayHaveWrites(msg *pb.Message) bool {
	hasData := func(e *pb.Entry) bool { return len(e.GetData()) > 0 }
	return msg.GetType() == pb.MsgSnap || slices.ContainsFunc(msg.GetEntries(), hasData)
}

// takeLeaderTime follows the time in a leader's own view. An observer that has counted an outage would
// otherwise add it to the ages of all later locks and shards.
func (o *observer) takeLeaderTime(from uint64, v view) {
	if v.Time != 0 && v.Leader == from && v.Term >= o.agreedTime.term {
		o.agreedTime.adopt(v.Time, v.Term, o.clock())
	}
}

// adopt takes the time of a leader whose entries this node applies. The first time of a term counts
// even if it is a step back. A later one that is behind has arrived late. It takes back only what
// this node's clock may have gained until the message was sent, so that the estimate is never ahead
// of the leader.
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
