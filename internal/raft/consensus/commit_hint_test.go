package consensus

import (
	"math"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// withOpenChange returns a follower in term 5. Its last entry, at index 2, is a configuration
// change that it does not know to be committed.
func withOpenChange(t *testing.T) *member {
	t.Helper()
	data, err := proto.Marshal(encodeConfChange(&state.Reconfiguration{Expected: 999, Learners: []uint64{3}}))
	if err != nil {
		t.Fatal(err)
	}
	m := appended(1, 2, 1)
	m.Entries[0].Type, m.Entries[0].Data = new(pb.EntryConfChangeV2), data

	r := startMember(t, memdisk.New())
	inLoop(t, r, func() { r.step(m) })
	return r
}

// preVoteWithHint returns the request of a member in term 7, with its hint.
func preVoteWithHint(index, logTerm, term uint64) *pb.Message {
	m := message(pb.MsgPreVote, 2, 8)
	m.Index, m.LogTerm = new(uint64(3)), new(uint64(7))
	m.Commit, m.RejectHint, m.Vote = &index, &logTerm, &term
	return m
}

func TestCommitHint(t *testing.T) {
	for name, tt := range map[string]struct {
		hint         *pb.Message
		commit, term uint64
	}{
		"of the same term":   {preVoteWithHint(2, 5, 5), 2, 5},
		"of a later term":    {preVoteWithHint(2, 5, 7), 2, 7},
		"none":               {preVoteWithHint(0, 0, 0), 1, 5},
		"about another log":  {preVoteWithHint(2, 6, 7), 1, 5},
		"beyond the log":     {preVoteWithHint(3, 7, 7), 1, 5},
		"an impossible term": {preVoteWithHint(2, 5, math.MaxUint64), 1, 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := withOpenChange(t)
				inLoop(t, r, func() { r.step(tt.hint) })

				inLoop(t, r, func() {
					if commit, term := r.store.Hard().Commit, r.store.Hard().Term; commit != tt.commit || term != tt.term {
						t.Errorf("commit %d in term %d, want %d in %d", commit, term, tt.commit, tt.term)
					}
				})
			})
		})
	}
}

// The leader of term 7 has committed an entry of term 5, which that of term 6 did not have (figure
// 8 of the Raft paper). A late append of term 6 is then no sign of a disk that was rolled back.
func TestLateAppendAfterCommitHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := withOpenChange(t)
		inLoop(t, r, func() { r.step(preVoteWithHint(2, 5, 7)) })

		late := message(pb.MsgApp, 3, 6)
		late.Index, late.LogTerm, late.Commit = new(uint64(1)), new(uint64(1)), new(uint64(1))
		late.Entries = []*pb.Entry{{Term: new(uint64(6)), Index: new(uint64(2)), Type: new(pb.EntryNormal)}}
		inLoop(t, r, func() { r.step(late) }) // fails if the replica halts

		inLoop(t, r, func() {
			if term := r.store.Entry(2).GetTerm(); term != 5 {
				t.Errorf("the committed entry now has term %d", term)
			}
		})
	})
}
