package consensus

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/kith-go/kith/internal/net/link"
)

// dispatch handles a message from a Ready whose changes are already in the store.
func (m *member) dispatch(msg *pb.Message) {
	switch kind := msg.GetType(); {
	case kind == pb.MsgStorageAppend:
		for _, response := range msg.GetResponses() {
			if response.GetType() == pb.MsgStorageAppendResp {
				// Raft may read the entries from the store, and apply those that are committed. It
				// counts this node towards a majority only after a MsgAppResp.
				m.stepRaft(response)
			} else {
				m.deliverAfterSync(response)
			}
		}
	case kind == pb.MsgStorageApply:
		m.unapplied = append(m.unapplied, msg)
	case kind == pb.MsgPreVote:
		m.campaign.Asked()
		m.sendMessage(msg)
	case kind == pb.MsgVote:
		m.campaign.Asked()
		m.askForVote(msg)
	case kind == pb.MsgSnap:
		m.sendSnapshot(msg)
	case m.leader != nil:
		m.leader.sendOrHold(msg)
	default:
		m.sendMessage(msg)
	}
}

// sendMessage sends a message of raft without delay. It returns false if it was not queued; raft
// repeats what is needed.
func (m *member) sendMessage(msg *pb.Message) bool {
	to := m.peer(msg.GetTo())
	if to == nil || msg.GetType() == pb.MsgPreVote && m.abstains() {
		return false
	}

	m.withholdCommit(msg)
	m.addFingerprint(msg)
	m.addReadTerm(msg)
	if msg.GetType() != pb.MsgApp {
		m.addCommitHint(msg)
		m.addTiming(msg, to)
		return m.connect(to).fast.Send(link.KindRaft, encodeMessage(msg))
	}

	m.addLeaderTime(msg)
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
	case kind == pb.MsgHeartbeat && (l.patience.IsSilent() || l.skipsHeartbeat(to)):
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

// appendAnswered inspects a MsgAppResp before raft processes it.
func (l *leader) appendAnswered(answer *pb.Message) {
	stale := false
	if answer.GetReject() {
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			stale = stale || id == answer.GetFrom() && precedesProbe(answer.GetIndex(), p)
		})
	}
	if !stale {
		l.allowResend(answer.GetFrom())
	}
}

// precedesProbe reports whether a rejected append was sent before the current probe. After a gap, a
// member rejects all appends that are in flight. The first rejection starts the probe. The later
// rejections do not mean that the probe has arrived.
func precedesProbe(rejected uint64, p tracker.Progress) bool {
	return p.State == tracker.StateProbe && rejected != p.Next-1
}

// allowResend is called when no answer to the last append to a member is to be expected any more:
// the member has answered, or there is a new connection to it or from it.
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

// filter reports whether to send an append. After a lost connection, raft resends the next entries
// with each answer to a heartbeat until they are acknowledged (raft.go, MsgHeartbeatResp). That is
// far more data than a slow link can carry. So filter lets only one repeated append per second
// pass, and removes its entries. The answer shows whether the original entries have arrived.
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
