package proposal

import (
	"errors"
	"runtime/debug"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
)

func isRefused(c *Call) bool { return errors.Is(c.Err(), outcome.ErrOverloaded) }

func sendAll(p *Pending) {
	for p.NextBatch(1) != nil {
	}
}

func TestFullQueueRefusesItsHeaviestClient(t *testing.T) {
	for size, room := range map[int]int{10: maxWaiting, 1 << 20: maxCallBytes >> 20} {
		p, command := registered(), sized(size)
		var last *Call
		for range room {
			last = p.Add(command, Data, "heavy")
		}
		if isRefused(last) || !isRefused(p.Add(command, Data, "heavy")) {
			t.Errorf("the limit is not %d commands of %d bytes", room, size)
		}
		if isRefused(p.Add(command, Data, "light")) || !isRefused(last) || isRefused(p.Add(sized(0), Control, "heavy")) {
			t.Errorf("%d bytes: the wrong call is refused", size)
		}
		if s := p.Stats(); s.Refused != 2 || s.Waiting != room+1 || s.WaitingBytes != room*size {
			t.Errorf("%+v", s)
		}
	}
}

func TestReleaseIsNeverRefused(t *testing.T) {
	p := registered()
	for range maxWaiting {
		p.Add(sized(0), Control, "")
	}
	if !isRefused(p.Add(sized(0), Control, "")) || isRefused(p.Add(sized(0), Release, "")) {
		t.Error("a full queue must refuse all but releases")
	}
	if sendAll(p); p.Stats().Sent != maxNumbers {
		t.Errorf("%d sequence numbers are in use", p.Stats().Sent)
	}
}

// Writes use up the sequence numbers, or the window.
func TestUrgentCallsHaveReserve(t *testing.T) {
	for _, size := range []int{1, 100} {
		p := registered()
		for range maxWaiting {
			p.Add(sized(size), Data, "")
		}
		sendAll(p)

		lock := p.Add(sized(100), Control, "")
		if sendAll(p); lock.Tries() != 1 || p.Stats().Waiting == 0 {
			t.Errorf("%d bytes: the lock was sent %d times; %+v", size, lock.Tries(), p.Stats())
		}
	}
}

// Otherwise callers that give up would send without a limit.
func TestAbandonedCallFillsWindow(t *testing.T) {
	for name, end := range map[string]func(*Pending){
		"answered":   func(p *Pending) { p.Answer(answers(p, 0)) },
		"lost":       func(p *Pending) { p.RetryOverdue(1 + minRetryTicks) },
		"new leader": func(p *Pending) { p.Retry(1) },
	} {
		p := registered()
		first, second := p.Add(sized(initialWindow), Data, ""), p.Add(sized(initialWindow), Data, "")
		sendAll(p)
		if p.Abandon(first); p.Queued() != 0 {
			t.Errorf("%s: the window has room", name)
		}

		end(p)
		if sendAll(p); first.Tries() != 1 || second.Tries() != 1 {
			t.Errorf("%s: sent %d and %d times", name, first.Tries(), second.Tries())
		}
	}
}

// A leader retries nothing by time, so such a call would fill its window for the rest of the term.
func TestCallAbandonedBeforeItsRetryLeavesWindow(t *testing.T) {
	p := registered()
	first, second := p.Add(sized(initialWindow), Data, ""), p.Add(sized(initialWindow), Data, "")
	sendAll(p)
	p.Retry(1)
	if !p.Abandon(first) {
		t.Error("the call counts as never sent")
	}

	if sendAll(p); first.Tries() != 1 || second.Tries() != 1 {
		t.Errorf("sent %d and %d times", first.Tries(), second.Tries())
	}
}

// A call that waits has no copy of its value, so refusing it would save no memory.
func TestQueueIgnoresMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(256 << 20))
	p, command := NewPending(1), sized(1<<20)
	for range 40 {
		p.Add(command, Data, "")
	}
	if s := p.Stats(); s.Waiting != 40 {
		t.Errorf("%+v, want all to wait", s)
	}
}
