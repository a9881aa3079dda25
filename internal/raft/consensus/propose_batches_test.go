package consensus

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/consensus/proposal"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// Registrations and batches of other nodes are proposed while two clients on the leader keep it
// busy.
func TestRegistrationDoesNotStarve(t *testing.T) {
	registration := &statepb.Batch{Registration: &statepb.Registration{Member: 2, Incarnation: 7}}
	checkNoStarvation(t, 2, 100, registration, &statepb.Batch{Proposer: 9})
}

// Batches of other nodes are proposed while many clients on the leader keep it busy.
func TestOtherNodesDoNotStarve(t *testing.T) {
	checkNoStarvation(t, 64, 64<<10, &statepb.Batch{Proposer: 9})
}

// checkNoStarvation queues batches of other nodes on a leader whose clients replace each command
// that was proposed by another one.
func checkNoStarvation(t *testing.T, clients, commandBytes int, theirs ...*statepb.Batch) {
	const proposer = 5
	r := &leader{facts: new(facts), proposals: proposal.NewPending(0)}
	r.proposals.ReplaceRegistration(proposer, 0)
	var last []byte
	for _, b := range theirs {
		last, _ = b.MarshalVT()
		r.queue.push(last)
	}

	command := &statepb.Command{Op: &statepb.Command_Fire{Fire: &statepb.Fire{Name: string(make([]byte, commandBytes))}}}
	var answered uint64
	for range 1000 {
		for r.proposals.Stats().Waiting < clients {
			r.proposals.Add(command, proposal.Data, "")
		}
		if slices.ContainsFunc(r.nextEntry(), func(b []byte) bool { return bytes.Equal(b, last) }) {
			return
		}
		r.queue.proposed()
		r.queue.applied()
		for ; answered < r.proposals.Stats().Sent; answered++ {
			r.proposals.Answer([]state.Answer{{Proposer: proposer, Seq: answered}})
		}
	}
	t.Error("none of 1000 entries contains the other node's batch")
}

// A release passes the writes of other nodes, and never one that its own caller may have given up.
func TestLeaderKeepsOrderOfEachNode(t *testing.T) {
	var q batchQueue
	for i, b := range []struct{ node, size uint64 }{{1, 100_000}, {1, 100_000}, {1, 10}, {2, 10}} {
		fire := &statepb.Command_Fire{Fire: &statepb.Fire{Name: string(make([]byte, b.size))}}
		encoded, _ := (&statepb.Batch{Proposer: b.node, Commands: []*statepb.Command{{Seq: uint64(i), Op: fire}}}).MarshalVT()
		q.push(encoded)
	}

	var order []uint64
	for range 4 {
		for _, encoded := range q.take() {
			var b statepb.Batch
			if err := b.UnmarshalVT(encoded); err != nil {
				t.Fatal(err)
			}
			order = append(order, b.Commands[0].Seq)
		}
		q.proposed()
		q.applied()
	}
	if want := []uint64{3, 0, 1, 2}; !slices.Equal(order, want) {
		t.Errorf("proposed %v, want %v", order, want)
	}
}

type counter struct {
	slog.Handler
	n *atomic.Int64
}

func (c counter) Enabled(context.Context, slog.Level) bool { return true }
func (c counter) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "raft refused a proposal" {
		c.n.Add(1)
	}
	return nil
}

// The Raft loop does not spin while leadership is being transferred and raft refuses proposals.
func TestNoSpinDuringHandover(t *testing.T) {
	d := memdisk.New()
	r := startMember(t, d)
	var refused atomic.Int64
	inLoop(t, r, func() { r.log = slog.New(counter{slog.DiscardHandler, &refused}) })
	step := func(m *pb.Message) { inLoop(t, r, func() { r.step(m) }) }
	inLoop(t, r, func() { r.node.Campaign() })
	step(message(pb.MsgPreVoteResp, 2, 2))
	step(message(pb.MsgVoteResp, 2, 2))
	acked := func() {
		m := message(pb.MsgAppResp, 2, 2)
		var last uint64
		inLoop(t, r, func() { last = r.store.LastIndex() })
		m.Index = &last
		step(m)
	}
	for range 5 {
		acked()
	}
	var proposer uint64
	inLoop(t, r, func() { proposer = r.proposals.Proposer() })
	if proposer == 0 {
		t.Fatal("not registered")
	}
	inLoop(t, r, func() { r.node.TransferLeader(2) })
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err := r.Propose(ctx, &statepb.Command{Op: &statepb.Command_Fire{Fire: &statepb.Fire{Name: "e"}}})
	t.Log(err)
	if n := refused.Load(); n > 20 {
		t.Errorf("the command was proposed %d times in 200 ms", n)
	}
}
