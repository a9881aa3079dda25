package proposal

import (
	"errors"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

func fire(name string) Command {
	return &statepb.Command{Op: &statepb.Command_Fire{Fire: &statepb.Fire{Name: name}}}
}

// sized is a command of so many bytes.
type sized int

func (s sized) SizeVT() int { return int(s) }

func (s sized) MarshalToSizedBufferVT([]byte) (int, error) { return int(s), nil }

func decoded(t *testing.T, batch []byte) *statepb.Batch {
	t.Helper()
	b := &statepb.Batch{}
	if err := b.UnmarshalVT(batch); err != nil {
		t.Fatal(err)
	}
	return b
}

func registered() *Pending {
	p := NewPending(7)
	p.SetRegistration(&statepb.Registration{Member: 1, Incarnation: 7}, &statepb.Result{Revision: 42})
	return p
}

func answers(p *Pending, seqs ...uint64) []state.Answer {
	var all []state.Answer
	for _, s := range seqs {
		all = append(all, state.Answer{Proposer: p.proposer, Seq: s, Result: state.ResultOf(&statepb.Result{Revision: 100 + s})})
	}
	return all
}

func TestNextBatch(t *testing.T) {
	p := registered()
	for _, k := range []string{"a", "b", "c"} {
		p.Add(fire(k), Data, "")
	}
	b := decoded(t, p.NextBatch(1))
	if b.GetProposer() != 42 || b.GetLow() != 0 || len(b.GetCommands()) != 3 {
		t.Fatalf("%v", b)
	}
	for i, c := range b.GetCommands() {
		if c.GetSeq() != uint64(i) || c.GetFire().GetName() != string(rune('a'+i)) {
			t.Errorf("command %d is %v", i, c)
		}
	}
	if p.NextBatch(1) != nil {
		t.Error("the same commands were sent twice")
	}
}

// The low-water mark is the first sequence number without a result (S8).
func TestLowWaterMark(t *testing.T) {
	p := registered()
	var calls []*Call
	for range 5 {
		c := p.Add(fire("x"), Data, "")
		calls = append(calls, c)
	}
	p.NextBatch(1)
	p.Answer(answers(p, 1, 2))
	if p.low != 0 {
		t.Errorf("low is %d although 0 has no answer", p.low)
	}
	p.Answer(answers(p, 0))
	if p.low != 3 {
		t.Errorf("low is %d, want 3", p.low)
	}
	<-calls[2].Done()
	if got := calls[2].Result().GetRevision(); got != 102 {
		t.Errorf("call 2 got %d", got)
	}
	p.Answer(answers(p, 0, 1, 2)) // repeated results are ignored
	p.Abandon(calls[3])
	p.Abandon(calls[4])
	if p.Answer(answers(p, 3, 4)); p.low != 5 || p.window.bytes != 0 {
		t.Errorf("low is %d with %d bytes, want 5 with none", p.low, p.window.bytes)
	}
	c := p.Add(fire("y"), Data, "")
	if b := decoded(t, p.NextBatch(2)); b.GetLow() != 5 || c.seq != 5 || len(b.GetCommands()) != 1 {
		t.Errorf("%v", b)
	}
}

// Commands without a result are sent again, in order, with the same sequence numbers.
func TestRetryProposals(t *testing.T) {
	p := registered()
	for range 3 {
		p.Add(fire("x"), Data, "")
	}
	p.NextBatch(5)
	p.Add(fire("late"), Data, "")
	p.Answer(answers(p, 1))
	p.Retry(4)
	if b := decoded(t, p.NextBatch(6)); len(b.GetCommands()) != 1 || b.GetCommands()[0].GetSeq() != 3 {
		t.Errorf("want the last command only: %v", b)
	}
	p.Retry(6)
	var seqs []uint64
	for _, c := range decoded(t, p.NextBatch(7)).GetCommands() {
		seqs = append(seqs, c.GetSeq())
	}
	if len(seqs) != 3 || seqs[0] != 0 || seqs[1] != 2 || seqs[2] != 3 {
		t.Errorf("sent again: %v", seqs)
	}
}

// abandon reports whether the command was ever sent.
func TestAbandon(t *testing.T) {
	p := registered()
	before := p.Add(fire("x"), Data, "")
	if p.Abandon(before) {
		t.Error("it was never sent")
	}
	if p.NextBatch(1) != nil {
		t.Error("an abandoned call was sent")
	}
	after := p.Add(fire("y"), Data, "")
	p.NextBatch(1)
	if !p.Abandon(after) {
		t.Error("it was sent")
	}
}

// If the cluster knows a later incarnation the node registers with a higher one, and ignores the
// results of earlier registrations.
func TestRegistration(t *testing.T) {
	p := NewPending(7)
	if incarnation, due := p.RegistrationDue(1); incarnation != 7 || !due {
		t.Errorf("registers as %d: %v", incarnation, due)
	}
	if _, due := p.RegistrationDue(minRetryTicks); due {
		t.Error("registers twice in a second")
	}
	if p.Add(fire("x"), Data, ""); p.NextBatch(1) != nil {
		t.Error("sends before it is registered")
	}
	p.SetRegistration(&statepb.Registration{Member: 3, Incarnation: 7}, &statepb.Result{Code: statepb.Result_STALE, Revision: 90})
	incarnation, _ := p.RegistrationDue(1 + minRetryTicks)
	r := &statepb.Registration{Member: 3, Incarnation: incarnation}
	if r.GetIncarnation() != 91 {
		t.Errorf("after STALE 90 it registers as %d", r.GetIncarnation())
	}
	p.SetRegistration(&statepb.Registration{Member: 3, Incarnation: 7}, &statepb.Result{Revision: 5})
	if p.proposer != 0 {
		t.Error("used the result of an earlier registration")
	}
	p.SetRegistration(r, &statepb.Result{Revision: 6})
	if _, due := p.RegistrationDue(3 * minRetryTicks); p.proposer != 6 || due {
		t.Error("is not registered")
	}
}

// When a registration ends, commands that were sent fail, and the others are sent with the next
// registration.
func TestUnregister(t *testing.T) {
	p := registered()
	sentCall := p.Add(fire("x"), Data, "")
	p.NextBatch(1)
	queued := p.Add(fire("y"), Data, "")
	p.Unregister()
	if _, ok := <-sentCall.done; ok || !errors.Is(sentCall.err, outcome.ErrUnknown) {
		t.Errorf("%v", sentCall.err)
	}
	p.SetRegistration(&statepb.Registration{Member: 1, Incarnation: 8}, &statepb.Result{Revision: 50})
	if b := decoded(t, p.NextBatch(2)); b.GetProposer() != 50 || b.GetLow() != 1 || b.GetCommands()[0].GetSeq() != queued.seq {
		t.Errorf("%v", b)
	}
	p.Close(outcome.ErrClosed)
	if _, ok := <-queued.done; ok || !errors.Is(queued.err, outcome.ErrClosed) {
		t.Errorf("%v", queued.err)
	}
	if err := p.Add(sized(0), Data, "").Err(); !errors.Is(err, outcome.ErrClosed) {
		t.Error(err)
	}
}

// Commands without a result are sent again after a second, or later if results take longer, at
// growing intervals.
func TestRetryOverdueProposals(t *testing.T) {
	count := func(p *Pending, from, to uint64) (n int) {
		for tick := from; tick < to; tick++ {
			p.RetryOverdue(tick)
			if p.NextBatch(tick) != nil {
				n++
			}
		}
		return n
	}
	p := registered()
	p.Add(fire("x"), Data, "")
	if n := count(p, 1, 20*minRetryTicks); n < 3 || n > 6 {
		t.Errorf("sent %d times in 20 seconds", n)
	}
	p = registered()
	p.Add(fire("slow"), Data, "")
	p.Add(fire("x"), Data, "")
	p.RetryOverdue(1)
	p.NextBatch(1)
	p.RetryOverdue(1 + minRetryTicks - 1)
	p.Answer(answers(p, 0))
	if n := count(p, minRetryTicks, 2*minRetryTicks); n != 0 {
		t.Errorf("results take a second; sent %d times within two", n)
	}
}

// A command is its caller's memory, which the caller may change once the call has ended.
func TestEndedCallsAreNotRead(t *testing.T) {
	for name, end := range map[string]func(*Pending, *Call){
		"withdrawn": func(p *Pending, c *Call) { p.Abandon(c) },
		"abandoned": func(p *Pending, c *Call) { p.NextBatch(1); p.Retry(1); p.Abandon(c) },
		"answered":  func(p *Pending, _ *Call) { p.NextBatch(1); p.Retry(1); p.Answer(answers(p, 0)) },
		"closed":    func(p *Pending, _ *Call) { p.NextBatch(1); p.Retry(1); p.Close(outcome.ErrClosed) },
	} {
		p := registered()
		end(p, p.Add(fire("x"), Data, ""))
		if p.Retry(2); p.NextBatch(2) != nil {
			t.Errorf("a call is sent after it was %s", name)
		}
	}
}
