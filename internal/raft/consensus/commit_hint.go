package consensus

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
)

// Raft uses a configuration once it is known to be committed, and only a leader announces that. If
// some members miss the announcement, there may be no node that can win an election: a voter asks
// for the votes of nodes that have left, or the longest log is on a node that takes itself for a
// learner. So nodes also tell each other how far the log is committed (S5):
//
//   - Members add it to requests for votes and to their answers, in fields that raft and release
//     0.3.0 ignore there.
//   - A node that was removed adds it when it refuses a connection.
//
// The receiver also takes the sender's term, as it would a leader's. A leader of an earlier term may
// have another entry at that index, and must be ignored from then on.

// Applied returns the last entry that this node has applied. It does not block, and works after Close.
func (r *Replica) Applied() link.CommitHint {
	r.mu.RLock()
	index, logTerm := r.machine.Index(), r.machine.Term()
	r.mu.RUnlock()

	// A new term is published before its commit index is applied, so it is read last.
	return link.CommitHint{Index: index, LogTerm: logTerm, Term: r.status.Load().Term}
}

// HintCommit passes a commit hint from another node to the replica. It does not block.
func (r *Replica) HintCommit(p link.CommitHint) {
	r.inbox.do(func() { r.learnCommit(p) })
}

func isAboutVote(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote, pb.MsgPreVoteResp, pb.MsgVoteResp:
		return true
	}
	return false
}

// addCommitHint adds the last committed entry to a message about a vote.
func (r *Replica) addCommitHint(m *pb.Message) {
	if !isAboutVote(m) {
		return
	}
	commit := r.hard.GetCommit()
	if logTerm, err := r.storage.Term(commit); err == nil {
		m.Commit, m.RejectHint, m.Vote = &commit, &logTerm, new(r.hard.GetTerm())
	}
}

// takeCommitHint uses what addCommitHint has added.
func (r *Replica) takeCommitHint(m *pb.Message) {
	if isAboutVote(m) {
		r.learnCommit(link.CommitHint{Index: m.GetCommit(), LogTerm: m.GetRejectHint(), Term: m.GetVote()})
	}
}

// learnCommit commits the log up to p if that includes a configuration change. It also does so on a
// node that has a leader, because a learner never notices that its leader has died. The node then has
// no leader until the next heartbeat.
func (r *Replica) learnCommit(p link.CommitHint) {
	if r.observing != nil {
		return
	}
	status := r.node.BasicStatus()
	if status.RaftState == raft.StateLeader || p.Index <= status.GetCommit() || p.Index > r.lastIndex() {
		return
	}
	if p.Term < p.LogTerm || p.Term > status.GetTerm()+maxTermsAhead {
		return
	}

	// With the same term at that index, both logs are equal up to it.
	entries, err := r.storage.Entries(status.GetCommit()+1, p.Index+1, math.MaxUint64)
	if err != nil || entries[len(entries)-1].GetTerm() != p.LogTerm || !slices.ContainsFunc(entries, isConfChange) {
		return
	}

	// Raft accepts a commit index only from a leader. So this node sends itself an empty append, and
	// then clears the leader that the append has set.
	err = r.node.Step(&pb.Message{
		Type:    new(pb.MsgApp),
		From:    &r.id,
		To:      &r.id,
		Term:    new(max(status.GetTerm(), p.Term)),
		Index:   &p.Index,
		LogTerm: &p.LogTerm,
		Commit:  &p.Index,
	})
	if err == nil {
		err = r.node.ForgetLeader()
	}
	if err != nil {
		r.log.Debug("raft refused a commit index", "index", p.Index, "error", err)
	}
}
