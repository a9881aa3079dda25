package consensus

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
)

// needsSync reports whether m may only be sent after the log is on disk: acknowledgements and votes
// (raft's documentation of AsyncStorageWrites; Ongaro's thesis, 10.2.1). So a slow disk delays
// neither heartbeats nor reads.
func needsSync(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp, pb.MsgSnap:
		return true
	}
	return false
}

func (m *member) sendBeforeSync(messages []*pb.Message) {
	answered := false
	for _, msg := range messages {
		if !needsSync(msg) {
			answered = answered || msg.GetType() == pb.MsgHeartbeatResp
			if m.leader != nil {
				m.leader.sendOrHold(msg)
			} else {
				m.sendMessage(msg)
			}
		}
	}
	if answered {
		m.timing.heartbeat = 0
	}
}

func (m *member) sendAfterSync(messages []*pb.Message) {
	for _, msg := range messages {
		switch {
		case !needsSync(msg):
		case msg.GetType() == pb.MsgSnap:
			m.transfers.sendSnapshot(msg)
		default:
			m.sendMessage(msg)
		}
	}
}

// sendMessage sends a message of raft without delay. It returns false if it was not queued; raft
// repeats what is needed.
func (m *member) sendMessage(msg *pb.Message) bool {
	to := m.peer(msg.GetTo())
	if to == nil || msg.GetType() == pb.MsgPreVote && m.abstains() {
		return false
	}

	m.store.addFingerprint(msg)
	if msg.GetType() != pb.MsgApp {
		m.store.addCommitHint(msg)
		m.addTiming(msg, to)
		return m.connect(to).fast.Send(link.KindRaft, encodeMessage(msg))
	}

	sent := m.connect(to).bulk.Send(link.KindRaft, encodeMessage(msg))
	if !sent {
		m.node.ReportUnreachable(msg.GetTo())
	}
	return sent
}

// send sends a message of raft at the pace of its receiver.
func (l *leader) send(msg *pb.Message) {
	to := l.follower(msg.GetTo())
	if to == nil {
		return
	}

	switch kind := msg.GetType(); {
	case kind == pb.MsgApp && to.paced:
		l.hold(to, msg)
	case kind == pb.MsgApp:
		l.sendAppend(to, msg)
	case kind == pb.MsgHeartbeat && l.skipsHeartbeat(to):
	case kind == pb.MsgReadIndexResp:
		l.hurry(msg.GetTo(), msg.GetIndex())
		l.member.sendMessage(msg)
	default:
		l.member.sendMessage(msg)
	}
}

func (l *leader) sendAppend(to *follower, msg *pb.Message) {
	if to.unanswered.filter(msg, l.tick) && !l.member.sendMessage(msg) {
		to.unanswered = unanswered{}
	}
}

// allowResend is called when the last append to a member cannot be on its way any more: the member
// has answered, or has a new connection.
func (l *leader) allowResend(id uint64) {
	if f := l.follower(id); f != nil {
		f.unanswered = unanswered{}
	}
}

// unanswered is the last append with entries that was sent to a member and not answered.
type unanswered struct {
	index uint64 // of the entry before it
	sent  uint64 // tick, 0 if there is no such append
}

// filter reports whether to send an append. After a lost connection raft repeats the next entries
// with each answer to a heartbeat until they are acknowledged (raft.go, MsgHeartbeatResp): many times
// what a slow link carries. So one repetition passes each second, and filter removes its entries.
// The answer shows whether they have arrived.
func (u *unanswered) filter(app *pb.Message, now uint64) bool {
	if len(app.GetEntries()) == 0 {
		return true
	}

	if u.index == app.GetIndex() && u.sent != 0 {
		if now < u.sent+retryTicks {
			return false
		}
		app.Entries = nil
	}
	*u = unanswered{app.GetIndex(), max(now, 1)}
	return true
}
