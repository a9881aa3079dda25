package consensus

import (
	"bytes"
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// Registrations and batches of other nodes are proposed while two clients on the leader keep it busy.
func TestRegistrationDoesNotStarve(t *testing.T) {
	r := &Replica{}
	r.proposals.proposer = 5
	reg, _ := (&statepb.Batch{Registration: &statepb.Registration{Member: 2, Incarnation: 7}}).MarshalVT()
	theirs := appendBatchHeader(nil, 9, 0)
	r.queue.batches, r.queue.bytes = [][]byte{reg, theirs}, len(reg)+len(theirs)
	small := func() { r.proposals.add(make([]byte, 100, 128)) }
	small()
	for range 1000 { // one call is in the entry in flight, the other one arrives meanwhile
		taken := r.nextEntry()
		small()
		for _, b := range taken {
			if bytes.Equal(b, theirs) {
				return
			}
		}
		r.proposals.mu.Lock()
		for _, c := range r.proposals.calls {
			if !c.queued {
				r.proposals.remove(c)
			}
		}
		r.proposals.mu.Unlock()
	}
	t.Errorf("after 1000 entries %d batches are still queued", len(r.queue.batches))
}

// Batches of other nodes are proposed while many clients on the leader keep it busy.
func TestOtherNodesDoNotStarve(t *testing.T) {
	r := &Replica{}
	r.proposals.proposer = 5
	theirs := appendBatchHeader(nil, 9, 0)
	r.queue.batches, r.queue.bytes = [][]byte{theirs}, len(theirs)
	big := func() []byte { return make([]byte, 64<<10, 64<<10+16) }
	for range 64 { // 4 MiB in flight
		if _, err := r.proposals.add(big()); err != nil {
			t.Fatal(err)
		}
	}
	for entry := range 1000 {
		for _, b := range r.nextEntry() {
			if bytes.Equal(b, theirs) {
				return
			}
		}
		// the clients receive their results and send the next commands
		r.proposals.mu.Lock()
		var answered []*call
		for _, c := range r.proposals.calls {
			if !c.queued {
				answered = append(answered, c)
			}
		}
		for _, c := range answered {
			r.proposals.remove(c)
		}
		r.proposals.mu.Unlock()
		for range answered {
			if _, err := r.proposals.add(big()); err != nil {
				t.Fatal(entry, err)
			}
		}
	}
	t.Error("none of 1000 entries contains the other node's batch")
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
		inLoop(t, r, func() { last = r.lastIndex() })
		m.Index = &last
		step(m)
	}
	for range 5 {
		acked()
	}
	var proposer uint64
	inLoop(t, r, func() { proposer = r.proposals.proposer })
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
