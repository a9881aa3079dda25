package consensus

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/bubble"
)

func encoded(t *testing.T, key string) []byte {
	t.Helper()
	b, err := (&statepb.Command{Op: &statepb.Command_Fire{Fire: &statepb.Fire{Name: key}}}).MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func decoded(t *testing.T, batch []byte) *statepb.Batch {
	t.Helper()
	b := &statepb.Batch{}
	if err := b.UnmarshalVT(batch); err != nil {
		t.Fatal(err)
	}
	return b
}

func registered() *proposals {
	p := &proposals{incarnation: 7}
	p.setRegistration(&statepb.Registration{Member: 1, Incarnation: 7}, &statepb.Result{Revision: 42})
	return p
}

func answers(p *proposals, seqs ...uint64) []state.Answer {
	var all []state.Answer
	for _, s := range seqs {
		all = append(all, state.Answer{Proposer: p.proposer, Seq: s, Result: &statepb.Result{Revision: 100 + s}})
	}
	return all
}

func TestNextBatch(t *testing.T) {
	p := registered()
	for _, k := range []string{"a", "b", "c"} {
		if _, err := p.add(encoded(t, k)); err != nil {
			t.Fatal(err)
		}
	}
	b := decoded(t, p.nextBatch(1))
	if b.GetProposer() != 42 || b.GetLow() != 0 || len(b.GetCommands()) != 3 {
		t.Fatalf("%v", b)
	}
	for i, c := range b.GetCommands() {
		if c.GetSeq() != uint64(i) || c.GetFire().GetName() != string(rune('a'+i)) {
			t.Errorf("command %d is %v", i, c)
		}
	}
	if p.nextBatch(1) != nil {
		t.Error("the same commands were sent twice")
	}
}

// The low-water mark is the first sequence number without a result (S8).
func TestLowWaterMark(t *testing.T) {
	p := registered()
	var calls []*call
	for range 5 {
		c, _ := p.add(encoded(t, "x"))
		calls = append(calls, c)
	}
	p.nextBatch(1)
	p.answer(answers(p, 1, 2))
	if p.low != 0 {
		t.Errorf("low is %d although 0 has no answer", p.low)
	}
	p.answer(answers(p, 0))
	if p.low != 3 {
		t.Errorf("low is %d, want 3", p.low)
	}
	if got := (<-calls[2].done).GetRevision(); got != 102 {
		t.Errorf("call 2 got %d", got)
	}
	p.answer(answers(p, 0, 1, 2)) // repeated results are ignored
	p.abandon(calls[3])
	p.abandon(calls[4])
	if p.low != 5 || p.bytes != 0 {
		t.Errorf("low is %d with %d bytes, want 5 with none", p.low, p.bytes)
	}
	c, _ := p.add(encoded(t, "y"))
	if c.seq != 5 {
		t.Errorf("the next number is %d", c.seq)
	}
	if b := decoded(t, p.nextBatch(2)); b.GetLow() != 5 || len(b.GetCommands()) != 1 {
		t.Errorf("%v", b)
	}
}

// Commands without a result are sent again, in order, with the same sequence numbers.
func TestRetryProposals(t *testing.T) {
	p := registered()
	for range 3 {
		p.add(encoded(t, "x"))
	}
	p.nextBatch(5)
	p.add(encoded(t, "late"))
	p.answer(answers(p, 1))
	p.retry(4)
	if b := decoded(t, p.nextBatch(6)); len(b.GetCommands()) != 1 || b.GetCommands()[0].GetSeq() != 3 {
		t.Errorf("want the last command only: %v", b)
	}
	p.retry(6)
	var seqs []uint64
	for _, c := range decoded(t, p.nextBatch(7)).GetCommands() {
		seqs = append(seqs, c.GetSeq())
	}
	if len(seqs) != 3 || seqs[0] != 0 || seqs[1] != 2 || seqs[2] != 3 {
		t.Errorf("sent again: %v", seqs)
	}
}

// abandon reports whether the command was ever sent.
func TestAbandon(t *testing.T) {
	p := registered()
	before, _ := p.add(encoded(t, "x"))
	if p.abandon(before) {
		t.Error("it was never sent")
	}
	if p.nextBatch(1) != nil && len(decoded(t, p.nextBatch(1)).GetCommands()) > 0 {
		t.Error("an abandoned call was sent")
	}
	after, _ := p.add(encoded(t, "y"))
	p.nextBatch(1)
	if !p.abandon(after) {
		t.Error("it was sent")
	}
}

func TestBounds(t *testing.T) {
	p := registered()
	for range maxCalls {
		if _, err := p.add(encoded(t, "x")); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.add(encoded(t, "x")); !errors.Is(err, outcome.ErrOverloaded) {
		t.Errorf("one too many: %v", err)
	}
	big := registered()
	for range maxCallBytes >> 20 {
		big.add(make([]byte, 1<<20, 1<<20+20))
	}
	if _, err := big.add(make([]byte, 1<<20)); !errors.Is(err, outcome.ErrOverloaded) {
		t.Errorf("too many bytes: %v", err)
	}
	n := 0
	for batch := big.nextBatch(1); batch != nil; batch = big.nextBatch(1) {
		n++
		if len(batch) > 1<<20+64 {
			t.Fatalf("a batch of %d bytes", len(batch))
		}
	}
	if n < maxCallBytes>>20-1 {
		t.Errorf("%d batches", n)
	}
}

// If the cluster knows a later incarnation the node registers with a higher one, and ignores the results of earlier registrations.
func TestRegistration(t *testing.T) {
	p := &proposals{incarnation: 7}
	if decoded(t, p.registration(3)).GetRegistration().GetIncarnation() != 7 {
		t.Error("registers with another incarnation")
	}
	if p.add(encoded(t, "x")); p.nextBatch(1) != nil {
		t.Error("sends before it is registered")
	}
	p.setRegistration(&statepb.Registration{Member: 3, Incarnation: 7}, &statepb.Result{Code: statepb.Result_STALE, Revision: 90})
	r := decoded(t, p.registration(3)).GetRegistration()
	if r.GetIncarnation() != 91 {
		t.Errorf("after STALE 90 it registers as %d", r.GetIncarnation())
	}
	p.setRegistration(&statepb.Registration{Member: 3, Incarnation: 7}, &statepb.Result{Revision: 5})
	if p.proposer != 0 {
		t.Error("used the result of an earlier registration")
	}
	p.setRegistration(r, &statepb.Result{Revision: 6})
	if p.proposer != 6 || p.registration(3) != nil {
		t.Error("is not registered")
	}
}

// When a registration ends, commands that were sent fail, and the others are sent with the next registration.
func TestUnregister(t *testing.T) {
	p := registered()
	sentCall, _ := p.add(encoded(t, "x"))
	p.nextBatch(1)
	queued, _ := p.add(encoded(t, "y"))
	p.unregister()
	if _, ok := <-sentCall.done; ok || !errors.Is(sentCall.err, outcome.ErrUnknown) {
		t.Errorf("%v", sentCall.err)
	}
	p.setRegistration(&statepb.Registration{Member: 1, Incarnation: 8}, &statepb.Result{Revision: 50})
	if b := decoded(t, p.nextBatch(2)); b.GetProposer() != 50 || b.GetLow() != 1 || b.GetCommands()[0].GetSeq() != queued.seq {
		t.Errorf("%v", b)
	}
	p.close(outcome.ErrClosed)
	if _, ok := <-queued.done; ok || !errors.Is(queued.err, outcome.ErrClosed) {
		t.Errorf("%v", queued.err)
	}
	if _, err := p.add(nil); !errors.Is(err, outcome.ErrClosed) {
		t.Error(err)
	}
}

// Commands without a result are sent again after a second, or later if results take longer, at growing intervals.
func TestRetryOverdueProposals(t *testing.T) {
	count := func(p *proposals, from, to uint64) (n int) {
		for tick := from; tick < to; tick++ {
			p.retryOverdue(tick)
			if p.nextBatch(tick) != nil {
				n++
			}
		}
		return n
	}
	p := registered()
	p.add(encoded(t, "x"))
	if n := count(p, 1, 20*retryTicks); n < 3 || n > 6 {
		t.Errorf("sent %d times in 20 seconds", n)
	}
	p = registered()
	p.add(encoded(t, "slow"))
	p.add(encoded(t, "x"))
	p.retryOverdue(1)
	p.nextBatch(1)
	p.retryOverdue(1 + retryTicks - 1)
	p.answer(answers(p, 0))
	if n := count(p, retryTicks, 2*retryTicks); n != 0 {
		t.Errorf("results take a second; sent %d times within two", n)
	}
}

// The outcome of a canceled proposal is NotDone if it was never sent, else Unknown.
func TestProposeCanceled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := newTestLeader(t)
		defer l.Close()
		open := &statepb.Command{Op: &statepb.Command_OpenSession{OpenSession: &statepb.OpenSession{Member: 1, TtlMs: 10_000}}}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := l.Propose(canceled, open); outcome.Of(err) != outcome.NotDone || !errors.Is(err, context.Canceled) {
			t.Errorf("canceled before the call: %v", err)
		}
		l.acknowledge() // its registration as a proposer
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := l.Propose(ctx, open); outcome.Of(err) != outcome.Unknown || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("canceled after it was sent: %v", err)
		}
	})
}
