package consensus

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kith-go/kith/internal/mutation"
)

// A leader that has restarted has not counted the outage, and another member may have. If that
// member kept its estimate and led later, agreed time would jump ahead, and keys would expire early.
// So the leader states its time, and members follow it, even backwards (S17). Each append has the
// time, so that no member has a leader's entries without it. Heartbeats correct the time of an
// append that has arrived late.

// leaderTimeField is the protobuf field with that time. Raft's messages do not define it, so raft
// and releases before 0.11.0 ignore it.
const leaderTimeField protowire.Number = 1000

// addLeaderTime writes this node's estimate into an append or a heartbeat.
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

	if msg.GetTerm() == m.machine.Term() {
		m.agreedTime.adopt(agreed, msg.GetTerm(), m.clock())
	} else {
		// This log may still have writes that the leader lacks, with TTLs from an earlier time.
		m.agreedTime.limit(agreed, m.clock())
	}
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
// this node's clock may have gained, so that the estimate is never ahead of the leader.
func (c *agreedClock) adopt(agreed, term uint64, clock time.Duration) {
	c.at += drift(clock - max(c.adopted, c.at))
	if term != c.term || agreed > c.now(clock) {
		c.base, c.at = agreed, clock
	}
	c.heard, c.term, c.adopted = agreed, term, clock
}

// limit steps back to the time of a leader if this node is ahead of it.
func (c *agreedClock) limit(agreed uint64, clock time.Duration) {
	if agreed < c.now(clock) {
		c.base, c.at, c.heard = agreed, clock, agreed
	}
}
