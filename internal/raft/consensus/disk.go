package consensus

import (
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/store"
)

// The Raft loop never waits for the disk. The store has each change in memory at once, where raft
// reads it, and a worker writes the changes in batches. Only the following wait for a batch (S4,
// S5):
//
//   - votes and acknowledgements, including those that this node gives to itself;
//   - the votes of others, so that a node leads only in a term that is on its disk;
//   - a request for a vote, if it names entries that are only in memory;
//   - the commit of a configuration change, before it is applied or passed on;
//   - the results for this node's callers.
//
// So a leader commits, applies and feeds entries as soon as any majority has stored them.

// fastSync is the longest fsync that other work may wait for, to save time on the path of a write.
const fastSync = time.Millisecond

// writeBatches writes batches until none is left. It blocks, so only workers call it.
func (m *member) writeBatches() {
	for b := m.unwritten.Swap(nil); b != nil; b = m.unwritten.Swap(nil) {
		if err := m.store.Write(b); err != nil {
			m.fail(err)
			return
		}
		m.inbox.add(func() { m.batchWritten(b) })
		m.tryPass()
	}
}

// startWrite offers the next batch to the workers. It returns false if there is none, or the disk is
// busy.
func (m *member) startWrite() bool {
	b := m.store.Next()
	if b != nil {
		m.unwritten.Store(b)
	}
	return b != nil
}

func (m *member) diskIsFast() bool { return max(m.syncs.usual(m.now), m.store.Busy()) < fastSync }

// writesFirst reports whether to postpone applying committed entries to the next pass, so that a
// disk write can begin first. The leader is waiting for that write, and a woken worker rarely runs
// before the current pass ends.
func (m *member) writesFirst() bool {
	return m.leader == nil && !m.postponed && m.canApply() && m.diskIsFast()
}

// delegateWrite implements driver.
func (m *member) delegateWrite() {
	if m.unwritten.Load() != nil {
		wakeup.Signal(m.writeDue)
	}
}

// batchWritten releases the messages and results that were waiting for a batch.
func (m *member) batchWritten(b *store.Batch) {
	m.store.Done()
	for i, msg := range b.Messages {
		if i+1 == len(b.Messages) || !supersedes(b.Messages[i+1], msg) {
			m.deliver(msg)
		}
	}
	m.sendWithheldCommits()
	if m.answerDurable() && m.leader != nil {
		m.leader.batchDelay.answered(m.clock())
	}

	if b.SyncTime > 0 {
		m.syncs.add(b.SyncTime, m.now)
		m.proposals.Synced(b.Bytes, b.SyncTime)
		m.ifLeading(func(l *leader) { l.queue.window.Synced(b.Bytes, b.SyncTime) })
	}
}

// supersedes reports whether an acknowledgement makes an earlier one unnecessary. Dozens of
// acknowledgements can wait for one slow fsync. Sent together, they would form a large packet, and
// its loss would stall the connection that carries heartbeats.
func supersedes(later, earlier *pb.Message) bool {
	acknowledges := func(msg *pb.Message) bool { return msg.GetType() == pb.MsgAppResp && !msg.GetReject() }
	return acknowledges(later) && acknowledges(earlier) &&
		later.GetTo() == earlier.GetTo() && later.GetTerm() == earlier.GetTerm() && later.GetIndex() >= earlier.GetIndex()
}

// deliverAfterSync delivers a message when this node's present log, term and vote are on disk.
func (m *member) deliverAfterSync(msg *pb.Message) {
	if skipsSync(msg, m.id) || !m.store.Hold(msg) {
		m.deliver(msg)
	}
}

// askForVote sends a request when the log that it names is on disk. Otherwise the vote could elect
// a later run of this node, which has lost those entries (S4). The new term may be written meanwhile.
func (m *member) askForVote(request *pb.Message) {
	if m.store.IsDurable(request.GetIndex()) || mutation.Bug(mutation.AskBeforeSync) || !m.store.Hold(request) {
		m.sendMessage(request)
	}
}

// skipsSync reports whether a mutation (a deliberate bug for tests) applies to the message.
func skipsSync(msg *pb.Message, self uint64) bool {
	switch {
	case msg.GetType() == pb.MsgAppResp:
		return mutation.Bug(mutation.AcknowledgeBeforeSync)
	case msg.GetFrom() == self:
		return mutation.Bug(mutation.VoteBeforeSync)
	}
	return mutation.Bug(mutation.LeadBeforeSync)
}

// deliver passes a message to its receiver, which may be this node's raft.
func (m *member) deliver(msg *pb.Message) {
	if msg.GetTo() == m.id {
		m.stepRaft(msg)
	} else {
		m.sendMessage(msg)
	}
}

// withholdCommit lowers the commit index of an append or a heartbeat to store.Store.UsableCommit
// (S5).
func (m *member) withholdCommit(msg *pb.Message) {
	usable := m.store.UsableCommit()
	if msg.GetCommit() <= usable {
		return
	}

	// Raft announces a commit once, and sends no more heartbeats to a member that it removes.
	if msg.GetType() == pb.MsgApp {
		empty := &pb.Message{Type: msg.Type, From: msg.From, To: msg.To, Term: msg.Term, Commit: msg.Commit}
		empty.Index, empty.LogTerm = msg.Index, msg.LogTerm
		if n := len(msg.Entries); n > 0 {
			empty.Index, empty.LogTerm = msg.Entries[n-1].Index, msg.Entries[n-1].Term
		}
		m.withheld[msg.GetTo()] = empty
	}
	msg.Commit = new(usable)
}

func (m *member) sendWithheldCommits() {
	if len(m.withheld) == 0 || m.store.UsableCommit() < m.store.Hard().Commit {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(m.withheld)) {
		m.sendMessage(m.withheld[id])
	}
	clear(m.withheld)
}
