package consensus

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
)

// withGatedLeader runs a subtest with the leader of term 2.
func withGatedLeader(t *testing.T, name string, test func(*testing.T, *gatedMember)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			g := newGatedMember(t)
			g.leadTerm2()
			g.take(pb.MsgHeartbeat)
			test(t, g)
		})
	})
}

// indexRequest returns a request for a read index that states a term.
func indexRequest(from, term uint64) *pb.Message {
	msg := message(pb.MsgReadIndex, from, 0)
	msg.Vote, msg.Entries = &term, []*pb.Entry{{Data: []byte("context")}}
	return msg
}

// wantAnswer checks whether a read index was sent since the last call.
func (g *gatedMember) wantAnswer(want bool) {
	g.t.Helper()
	if sent := g.take(pb.MsgReadIndexResp); len(sent) > 0 != want {
		g.t.Errorf("it has sent the read indexes %v; want one: %v", sent, want)
	}
}

// wantRound checks that a read is answered only after member 2 has answered the heartbeats.
func (g *gatedMember) wantRound() {
	g.t.Helper()
	g.wantAnswer(false)
	for _, beat := range g.take(pb.MsgHeartbeat) {
		answer := message(pb.MsgHeartbeatResp, 2, 2)
		answer.Context = beat.GetContext()
		g.receive(answer)
	}
	g.wantAnswer(true)
}

func TestReadWithoutRound(t *testing.T) {
	withGatedLeader(t, "the answer has a commit of the same pass", func(t *testing.T, g *gatedMember) {
		g.do(func() { g.leader.proposeEntry(nil) })
		stored := message(pb.MsgAppResp, 2, 2)
		g.do(func() {
			stored.Index = new(g.store.LastIndex())
			g.step(stored)
			g.step(indexRequest(3, 2))
		})

		sent := g.take(pb.MsgReadIndexResp, pb.MsgHeartbeat)
		if len(sent) != 1 || sent[0].GetTo() != 3 || sent[0].GetIndex() != stored.GetIndex() || sent[0].GetVote() == 0 {
			t.Errorf("it has sent %v, want only the index %d with its fingerprint", sent, stored.GetIndex())
		}
	})

	withGatedLeader(t, "the answer releases a held commit", func(t *testing.T, g *gatedMember) {
		g.do(func() {
			held := message(pb.MsgApp, 1, 2)
			held.To = new(uint64(3))
			g.leader.commitDelay.hold(held, true)
			if g.step(indexRequest(3, 2)); slices.Contains(g.leader.commitDelay.held, held) {
				t.Error("the commit is still held")
			}
		})
	})
}

func TestReadWithoutRoundNeedsSameTerm(t *testing.T) {
	for name, term := range map[string]uint64{"no term": 0, "an earlier term": 1, "a later term": 3} {
		withGatedLeader(t, name, func(_ *testing.T, g *gatedMember) {
			g.receive(indexRequest(3, term))
			g.wantRound()
		})
	}
}

func TestReadWithoutRoundNeedsMajority(t *testing.T) {
	type ids = []uint64
	for name, test := range map[string]struct {
		conf   *pb.ConfState
		atOnce bool
	}{
		"two voters":             {&pb.ConfState{Voters: ids{1, 3}}, true},
		"three voters":           {&pb.ConfState{Voters: ids{1, 2, 3}, Learners: ids{4, 5}}, true},
		"four voters":            {&pb.ConfState{Voters: ids{1, 2, 3, 4}}, false},
		"five voters":            {&pb.ConfState{Voters: ids{1, 2, 3, 4, 5}}, false},
		"a joint change":         {&pb.ConfState{Voters: ids{1, 2, 3}, VotersOutgoing: ids{1, 2, 4}}, false},
		"a learner":              {&pb.ConfState{Voters: ids{1, 2, 4}, Learners: ids{3}}, false},
		"a removed member":       {&pb.ConfState{Voters: ids{1, 2, 4}}, false},
		"the leader has no vote": {&pb.ConfState{Voters: ids{2, 3, 4}, Learners: ids{1}}, false},
	} {
		withGatedLeader(t, name, func(_ *testing.T, g *gatedMember) {
			g.do(func() {
				actual := g.conf
				g.conf = test.conf
				g.step(indexRequest(3, 2))
				g.conf = actual
			})
			if test.atOnce {
				g.wantAnswer(true)
			} else {
				g.wantRound()
			}
		})
	}
}

// The applied configuration counts, and the log is at most one change ahead of it.
func TestReadWithoutRoundDuringChange(t *testing.T) {
	withGatedLeader(t, "the reader loses its vote", func(t *testing.T, g *gatedMember) {
		g.do(func() { g.node.ProposeConfChange(demotion()) })
		release := g.holdSyncs()
		change := g.acknowledge(2)

		g.do(func() { g.node.ProposeConfChange(demotion()) })
		g.do(func() {
			if second := g.store.FirstConfChange(change, g.store.LastIndex()); second != 0 {
				t.Errorf("entry %d is a second open change", second)
			}
		})
		g.receive(indexRequest(3, 2))
		if sent := g.take(pb.MsgReadIndexResp); len(sent) != 1 || sent[0].GetIndex() != change {
			t.Errorf("it has sent %v, want the index %d", sent, change)
		}

		release()
		synctest.Wait()
		g.receive(indexRequest(3, 2))
		g.wantRound()
	})
}

// demotion makes member 3 a learner.
func demotion() *pb.ConfChangeV2 {
	return encodeConfChange(&state.Reconfiguration{Expected: 1, Learners: []uint64{3}})
}

func TestReadWithoutRoundNeedsFirstEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGatedMember(t)
		g.runForTerm2()
		g.receive(message(pb.MsgVoteResp, 2, 2))
		g.receive(indexRequest(3, 2))
		g.wantAnswer(false)

		g.acknowledge(2)
		g.receive(indexRequest(3, 2))
		g.wantAnswer(true)
	})
}

func TestReadWithoutRoundNeedsActiveLeader(t *testing.T) {
	transfer := voteRequest(pb.MsgVote, 2, 3, 9)
	transfer.LogTerm, transfer.Context = new(uint64(2)), []byte("CampaignTransfer")

	for name, event := range map[string]func(*gatedMember){
		"deposed in this pass":     func(g *gatedMember) { g.step(message(pb.MsgHeartbeat, 2, 3)) },
		"handed over in this pass": func(g *gatedMember) { g.step(transfer) },
		"stepped down in this pass": func(g *gatedMember) {
			for g.node.BasicStatus().Lead == g.id {
				g.node.Tick()
			}
		},
		"hung": func(g *gatedMember) { g.hung = true },
	} {
		withGatedLeader(t, name, func(_ *testing.T, g *gatedMember) {
			g.do(func() {
				event(g)
				g.step(indexRequest(3, 2))
			})
			g.wantAnswer(false)
		})
	}

	withGatedLeader(t, "silent", func(t *testing.T, g *gatedMember) {
		time.Sleep(2 * timeouts.Election)
		g.do(func() {
			if g.leader == nil || !g.leader.patience.IsSilent() {
				t.Error("it is not a silent leader")
			}
			g.step(indexRequest(3, 2))
		})
		g.wantAnswer(false)
	})
}

func TestPassedOnReadDoesNotCount(t *testing.T) {
	withGatedLeader(t, "a leader drops it", func(t *testing.T, g *gatedMember) {
		for _, via := range []uint64{2, 3} {
			if err := g.accept(link.KindRaft, encodeMessage(indexRequest(3, 2)), via); err != nil {
				t.Fatal(err)
			}
			g.inbox.wake()
			g.wantAnswer(via == 3)
		}
	})

	withGatedLeader(t, "a former leader states no term in it", func(t *testing.T, g *gatedMember) {
		g.do(func() {
			g.step(message(pb.MsgHeartbeat, 2, 3))
			g.step(indexRequest(3, 0))
		})
		sent := slices.DeleteFunc(g.take(pb.MsgReadIndex), func(msg *pb.Message) bool { return msg.GetFrom() != 3 })
		if len(sent) != 1 || sent[0].GetVote() != 0 {
			t.Errorf("it has passed on %v, want one request without a term", sent)
		}
	})
}

// beginRead begins a read at a follower, and returns its request.
func (g *gatedMember) beginRead() (request *pb.Message, hasEnded func() bool) {
	g.t.Helper()
	g.take(pb.MsgReadIndex)
	ended := make(chan struct{}, 1)
	go func() {
		if g.Barrier(g.t.Context()) == nil {
			ended <- struct{}{}
		}
	}()

	sent := g.take(pb.MsgReadIndex)
	if len(sent) != 1 {
		g.t.Fatalf("it has sent %v, want one request", sent)
	}
	return sent[0], func() bool { synctest.Wait(); return len(ended) > 0 }
}

// indexAnswer returns the leader's answer to a request.
func indexAnswer(request *pb.Message, index uint64) *pb.Message {
	msg := message(pb.MsgReadIndexResp, request.GetTo(), request.GetVote())
	msg.Index, msg.Entries = &index, request.Entries
	return msg
}

// Each request states the term at that time, also one that is not on disk. It covers no later read.
func TestFollowerStatesTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGatedMember(t)
		g.holdSyncs()
		g.receive(message(pb.MsgHeartbeat, 2, 5))
		request, firstEnded := g.beginRead()

		g.receive(message(pb.MsgHeartbeat, 3, 6))
		retries := g.take(pb.MsgReadIndex)
		if request.GetVote() != 5 || len(retries) != 1 || retries[0].GetVote() != 6 {
			t.Fatalf("it has sent %v and then %v, want the terms 5 and 6", request, retries)
		}

		_, secondEnded := g.beginRead()
		g.receive(indexAnswer(retries[0], 1))
		g.receive(indexAnswer(retries[0], 1))
		if !firstEnded() || secondEnded() {
			t.Errorf("the reads have ended: %v and %v, want only the first", firstEnded(), secondEnded())
		}
	})
}

// Each run of a node counts its rounds from 1. An answer to an earlier run ends no read.
func TestReadIndexOfEarlierRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		e.runAll("start 3", "campaign a")
		before := e.running("b").readKey(1)
		e.runAll("crash b", "restart b")
		if after := e.running("b").readKey(1); slices.Equal(before, after) {
			t.Errorf("both runs use the context %x", after)
		}
	})
}

// A replica that resumes after it has yielded has the incarnation of its predecessor.
func TestReadIndexOfPredecessor(t *testing.T) {
	var before, after core
	after.cfg.Predecessors = 1
	if slices.Equal(before.readKey(1), after.readKey(1)) {
		t.Errorf("both replicas use the context %x", after.readKey(1))
	}
}

// A read does not wait for the append that announces its commit.
func TestReadIndexCommits(t *testing.T) {
	kind, data, err := pb.MarshalConfChange(demotion())
	if err != nil {
		t.Fatal(err)
	}
	change := appended(1, 2, 1)
	change.Entries[0].Type, change.Entries[0].Data = &kind, data

	type messages = []*pb.Message
	for name, test := range map[string]struct {
		before, after messages // the answer, which has the index 2
		applied       uint64
	}{
		"the entry is there":          {messages{appended(1, 2, 1)}, nil, 2},
		"the entry arrives later":     {messages{appended(1, 0, 1)}, messages{appended(1, 2, 1)}, 2},
		"later entries are there":     {messages{appended(1, 2, 1), appended(2, 3, 1)}, nil, 2},
		"the entry is missing":        {messages{appended(1, 0, 1)}, nil, 1},
		"the entry of another leader": {messages{appended(1, 2, 1), message(pb.MsgHeartbeat, 3, 9)}, nil, 1},
		"a configuration change":      {messages{change}, nil, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGatedMember(t)
			for _, msg := range test.before {
				g.receive(msg)
			}
			request, hasEnded := g.beginRead()
			g.receive(indexAnswer(request, 2))
			for _, msg := range test.after {
				g.receive(msg)
			}

			if applied := g.Applied().Index; applied != test.applied || hasEnded() != (applied == 2) {
				t.Errorf("%s: it has applied %d, want %d; the read has ended: %v", name, applied, test.applied, hasEnded())
			}
		})
	}
}

// A read index commits no configuration change that lies before it either. Only the leader's commit
// index does, which is on the leader's disk by then (S5).
func TestReadIndexBehindConfChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kind, data, err := pb.MarshalConfChange(demotion())
		if err != nil {
			t.Fatal(err)
		}
		change := appended(1, 2, 1)
		change.Entries[0].Type, change.Entries[0].Data = &kind, data

		g := newGatedMember(t)
		g.receive(change)
		g.receive(appended(2, 3, 1))
		request, hasEnded := g.beginRead()
		g.receive(indexAnswer(request, 3))
		if ended, applied := hasEnded(), g.Applied().Index; ended || applied != 1 {
			t.Fatalf("it has applied %d, want 1; the read has ended: %v", applied, ended)
		}

		g.receive(appended(3, 0, 3))
		if ended, applied := hasEnded(), g.Applied().Index; !ended || applied != 3 {
			t.Errorf("after the leader's commit it has applied %d, want 3; the read has ended: %v", applied, ended)
		}
	})
}
