package consensus

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
)

// needsSync reports whether m may only be sent after the log is on disk: acknowledgements and votes (raft's documentation
// of AsyncStorageWrites; Ongaro's thesis, 10.2.1). So a slow disk delays neither heartbeats nor reads.
func needsSync(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp, pb.MsgSnap:
		return true
	}
	return false
}

func (r *Replica) sendBeforeSync(messages []*pb.Message) {
	answered := false
	for _, m := range messages {
		if !needsSync(m) {
			r.sendOrHold(m)
			answered = answered || m.GetType() == pb.MsgHeartbeatResp
		}
	}
	if answered {
		r.timing.heartbeat = 0
	}
}

func (r *Replica) sendAfterSync(messages []*pb.Message) {
	for _, m := range messages {
		switch {
		case !needsSync(m):
		case m.GetType() == pb.MsgSnap:
			r.sendSnapshot(m)
		default:
			r.sendMessage(m)
		}
	}
}

func (r *Replica) sendMessage(m *pb.Message) {
	to := r.member(m.GetTo())
	if to == nil {
		return
	}
	switch kind := m.GetType(); {
	case kind == pb.MsgApp && to.paced.Load():
		r.hold(to, m)
	case kind == pb.MsgApp:
		r.sendAppend(to, m)
	case kind == pb.MsgHeartbeat && r.skipsHeartbeat(to):
	default:
		if kind == pb.MsgReadIndexResp {
			r.hurry(m.GetTo(), m.GetIndex())
		}
		r.addFingerprint(m)
		r.addCommitHint(m)
		r.addTiming(m, to)
		r.connect(to).fast.Send(link.KindRaft, encodeMessage(m)) // raft repeats all of these
	}
}

func (r *Replica) sendAppend(to *member, m *pb.Message) {
	r.addFingerprint(m)
	if !to.unanswered.isRepeated(m, r.tick) && !r.connect(to).bulk.Send(link.KindRaft, encodeMessage(m)) {
		to.unanswered = unanswered{}
		r.node.ReportUnreachable(m.GetTo())
	}
}

// unanswered is the last append with entries that was sent to a member and not answered.
type unanswered struct {
	index uint64 // of the entry before it
	sent  uint64 // tick, 0 if there is no such append
	wait  uint64 // ticks before it is sent again
}

// isRepeated reports whether an append was sent already and may still arrive. After a lost connection raft sends the next
// entries again with each answer to a heartbeat until they are acknowledged (raft.go, MsgHeartbeatResp): many times what a
// slow link carries, or what a member needs that returns with many heartbeats to answer.
func (u *unanswered) isRepeated(app *pb.Message, now uint64) bool {
	if len(app.GetEntries()) == 0 {
		return false
	}
	if u.index != app.GetIndex() || u.sent == 0 {
		*u = unanswered{app.GetIndex(), max(now, 1), retryTicks}
		return false
	}
	if now-u.sent < u.wait {
		return true
	}
	u.sent, u.wait = now, min(2*u.wait, 8*retryTicks)
	return false
}
