package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// rivals are other voters of a member with the lowest ID, whose log ends at index 1.
var rivals = map[string]struct {
	last   uint64
	better bool
}{
	"the same log": {1, false},
	"a longer log": {2, true},
}

// Of two voters whose pre-votes cross, only the better one becomes a candidate (S15).
func TestCrossedPreVotes(t *testing.T) {
	for name, rival := range rivals {
		synctest.Test(t, func(t *testing.T) {
			g := newGatedMember(t)
			g.do(func() { g.node.Campaign() })
			g.receive(voteRequest(pb.MsgPreVote, 2, 2, rival.last))
			g.receive(message(pb.MsgPreVoteResp, 3, 2))
			if runs := len(g.take(pb.MsgVote)) > 0; runs == rival.better {
				t.Errorf("against %s it asks for votes: %v", name, runs)
			}

			if g.runForTerm2(); rival.better && len(g.take(pb.MsgVote)) == 0 {
				t.Error("it still gives way in its next campaign")
			}
		})
	}
}

// After a split vote, only the better candidate campaigns before the election timeout (S15).
func TestSplitVote(t *testing.T) {
	for name, rival := range rivals {
		synctest.Test(t, func(t *testing.T) {
			g := newGatedMember(t)
			g.runForTerm2()
			g.take(pb.MsgPreVote)
			g.receive(voteRequest(pb.MsgVote, 2, 2, rival.last))

			time.Sleep(timeouts.Election / 2)
			if again := len(g.take(pb.MsgPreVote)) > 0; again == rival.better {
				t.Errorf("against %s it campaigns again: %v", name, again)
			}
		})
	}
}

// A late heartbeat between the pre-vote and the vote does not stop the election (S15).
func TestVoteAfterHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGatedMember(t)
		g.receive(message(pb.MsgHeartbeat, 3, 1))
		if g.receive(voteRequest(pb.MsgPreVote, 2, 2, 1)); len(g.take(pb.MsgPreVoteResp)) > 0 {
			t.Error("it answers a pre-vote while it hears its leader")
		}

		stale := voteRequest(pb.MsgVote, 2, 2, 0)
		stale.LogTerm = nil
		if g.receive(stale); len(g.take(pb.MsgVoteResp)) > 0 {
			t.Error("it leaves its leader for a candidate that it rejects")
		}

		g.receive(voteRequest(pb.MsgVote, 2, 2, 1))
		if votes := g.take(pb.MsgVoteResp); len(votes) != 1 || votes[0].GetReject() {
			t.Errorf("it answers the candidate with %v", votes)
		}
	})
}

// After a crash of the leader, a candidate leaves the voters time to write their votes.
func TestEarlyCampaignsAwaitVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGatedMember(t)
		g.receive(message(pb.MsgHeartbeat, 3, 1))
		g.do(func() { g.memberCrashed(3, "it refuses connections") })
		g.receive(message(pb.MsgPreVoteResp, 2, 2))

		time.Sleep(timeouts.Election / 2)
		if g.receive(message(pb.MsgVoteResp, 2, 2)); len(g.take(pb.MsgApp)) == 0 {
			t.Error("a late vote does not elect it")
		}
	})
}
