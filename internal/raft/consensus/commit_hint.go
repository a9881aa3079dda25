package consensus

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
)

// Raft uses a configuration once it is known to be committed, and only a leader announces that. If
// a voter misses the announcement, it asks for votes under the former configuration, in vain: the
// nodes that know better have left, or have longer logs and may not lead. So they tell it how far
// the log is committed (S5):
//
//   - members in their answers to requests for votes, in fields that raft and release 0.3.0 ignore;
//   - nodes that were removed in the refusal of its connections.

// Applied returns the last entry that this node has applied. It does not block, and works after Close.
func (r *Replica) Applied() link.LogPosition {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return link.LogPosition{Index: r.machine.Index(), Term: r.machine.Term()}
}

// HintCommit passes on that an entry of this cluster's log is committed. It does not block.
func (r *Replica) HintCommit(p link.LogPosition) {
	r.inbox.do(func() { r.learnCommit(p) })
}

func isVoteAnswer(m *pb.Message) bool {
	return m.GetType() == pb.MsgPreVoteResp || m.GetType() == pb.MsgVoteResp
}

// addCommitHint adds a committed entry to the answer to a request for a vote.
func (r *Replica) addCommitHint(m *pb.Message) {
	if !isVoteAnswer(m) {
		return
	}
	commit := r.hard.GetCommit()
	if term, err := r.storage.Term(commit); err == nil && term <= m.GetTerm() {
		m.Commit, m.LogTerm = &commit, &term
	}
}

// learnCommit commits the log up to p if that completes a configuration change, and no leader does so.
func (r *Replica) learnCommit(p link.LogPosition) {
	if r.observing != nil {
		return
	}
	status := r.node.BasicStatus()
	if status.Lead != raft.None || p.Index <= status.GetCommit() || p.Index > r.lastIndex() {
		return
	}

	// With the same term at that index, both logs are equal up to it.
	entries, err := r.storage.Entries(status.GetCommit()+1, p.Index+1, math.MaxUint64)
	if err != nil || entries[len(entries)-1].GetTerm() != p.Term || !slices.ContainsFunc(entries, isConfChange) {
		return
	}

	// Raft takes a commit index only from a leader. This node plays one, and is forgotten at once.
	err = r.node.Step(&pb.Message{
		Type:    new(pb.MsgApp),
		From:    &r.id,
		To:      &r.id,
		Term:    status.Term,
		Index:   &p.Index,
		LogTerm: &p.Term,
		Commit:  &p.Index,
	})
	if err == nil {
		err = r.node.ForgetLeader()
	}
	if err != nil {
		r.log.Debug("raft refused a commit index", "index", p.Index, "error", err)
	}
}
