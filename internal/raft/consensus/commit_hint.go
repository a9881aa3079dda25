package consensus

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
)

// Raft uses a configuration once it is known to be committed, and only a leader announces that. If
// some members miss the announcement, there may be no node that can win an election: a voter asks
// for the votes of nodes that have left, or the longest log is on a node that believes it is a
// learner. So nodes also tell each other how far the log is committed (S5):
//
//   - Members add it to requests for votes and to their answers, in fields that raft ignores there.
//   - A node that was removed adds it when it refuses a connection.
//
// The receiver also adopts the sender's term, as it would adopt a leader's term. A leader of an
// earlier term may have another entry at that index, and must be ignored from then on.

// Applied returns the last entry that this node has applied. It does not block, and works after
// Close.
func (c *core) Applied() link.CommitHint {
	c.mu.RLock()
	index, logTerm := c.machine.Index(), c.machine.Term()
	c.mu.RUnlock()

	// A new term is published before its commit index is applied, so it is read last.
	return link.CommitHint{Index: index, LogTerm: logTerm, Term: c.status.Load().Term}
}

// hintCommit implements role.
func (m *member) hintCommit(p link.CommitHint) {
	m.inbox.do(func() { m.learnCommit(p) })
}

func isAboutVote(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote, pb.MsgPreVoteResp, pb.MsgVoteResp:
		return true
	}
	return false
}

// addCommitHint adds the last committed entry to a message about a vote.
func (m *member) addCommitHint(msg *pb.Message) {
	if !isAboutVote(msg) {
		return
	}
	commit := m.store.UsableCommit()
	if logTerm, err := m.store.Log().Term(commit); err == nil {
		msg.Commit, msg.RejectHint, msg.Vote = &commit, &logTerm, new(m.store.Hard().Term)
	}
}

// takeCommitHint processes the hint that addCommitHint has added to a message.
func (m *member) takeCommitHint(msg *pb.Message) {
	if isAboutVote(msg) {
		m.learnCommit(link.CommitHint{Index: msg.GetCommit(), LogTerm: msg.GetRejectHint(), Term: msg.GetVote()})
	}
}

// learnCommit commits the log up to p if that includes a configuration change. It also does so on a
// node that has a leader, because a learner never notices that its leader has died. The node then
// has no leader until the next heartbeat.
func (m *member) learnCommit(p link.CommitHint) {
	status := m.node.BasicStatus()
	if status.RaftState == raft.StateLeader || p.Index <= status.GetCommit() || p.Index > m.store.LastIndex() {
		return
	}

	if p.Term < p.LogTerm || p.Term > status.GetTerm()+maxTermsAhead {
		return
	}

	// With the same term at that index, both logs are equal up to it.
	if m.store.Entry(p.Index).GetTerm() != p.LogTerm || m.store.FirstConfChange(status.GetCommit(), p.Index) == 0 {
		return
	}

	// Raft accepts a commit index only from a leader. So this node sends itself an empty append,
	// and then clears the leader that the append has set.
	err := m.node.Step(&pb.Message{
		Type:    new(pb.MsgApp),
		From:    &m.id,
		To:      &m.id,
		Term:    new(max(status.GetTerm(), p.Term)),
		Index:   &p.Index,
		LogTerm: &p.LogTerm,
		Commit:  &p.Index,
	})
	if err == nil {
		err = m.node.ForgetLeader()
	}
	if err != nil {
		m.log.Debug("raft refused a commit index", "index", p.Index, "error", err)
	}
}
