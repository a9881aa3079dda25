package check

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// guarded calls a write that depends on a.
func (w writer) guarded(a *Acquisition, value string) *Operation {
	o := w.Call(a.Client, set("guarded", value))
	a.Guard(o)
	return o
}

// guard records a guarded write that does not overlap with others.
func (w writer) guard(a *Acquisition, revision uint64) {
	w.guarded(a, fmt.Sprint(revision)).Return(at(revision))
}

func (w writer) read(revision uint64, slots ...Slot) {
	w.ReadQueue("reader", "l").Return(revision, slots)
}

func TestLocks(t *testing.T) {
	testHistories(t, []history{
		{"one after the other", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			w.guard(a, 6)
			a.End()
			b.Granted(7)
			w.guard(b, 9)
		}},
		{"two at once", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			b.Granted(6)
			a.End()
		}},
		{"two at once, limit 2", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 2), w.Acquire(2, "l", 2)
			a.Granted(5)
			b.Granted(6)
		}},
		{"three at once, limit 2", locks, func(w writer) {
			for i := range 3 {
				w.Acquire(i, "l", 2).Granted(uint64(i + 1))
			}
		}},
		{"two at once, two locks", nil, func(w writer) {
			w.Acquire(1, "l", 1).Granted(5)
			w.Acquire(2, "m", 1).Granted(6)
		}},
		{"overtaken in the queue", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			b.Granted(6)
			b.End()
			a.Granted(5)
		}},
		{"canceled while waiting", nil, func(w writer) {
			w.Acquire(1, "l", 1).Cancel()
			w.Acquire(2, "l", 1).Granted(6)
		}},
		{"the same token", locks, func(w writer) {
			for range 2 {
				a := w.Acquire(1, "l", 1)
				a.Granted(5)
				a.End()
			}
		}},
		{"a smaller token later", locks, func(w writer) {
			a := w.Acquire(1, "l", 2)
			a.Granted(5)
			a.End()
			w.Acquire(1, "l", 2).Granted(4)
		}},
		{"guarded write older than its token", []string{"locks", "revisions"}, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.guard(a, 4)
		}},
		{"guarded write after that of the next holder", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			w.guard(a, 6)
			a.End()
			b.Granted(7)
			w.guard(b, 8)
			w.guard(a, 9)
		}},
		{"guarded write after that of the next holder, known only to a reader", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			w.guarded(a, "lost")
			a.End()
			b.Granted(7)
			w.guard(b, 8)
			w.did(get("guarded"), found("lost", 9))
		}},
		{"guarded write of unknown outcome", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			w.guarded(a, "lost")
			a.End()
			b.Granted(7)
			w.guard(b, 8)
		}},
		{"guarded write before that of the next holder, answered late", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			late := w.guarded(a, "late")
			a.End()
			b.Granted(7)
			w.guard(b, 9)
			late.Return(at(6))
		}},
		{"guarded writes of two holders at once", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 2), w.Acquire(2, "l", 2)
			a.Granted(5)
			b.Granted(6)
			w.guard(b, 8)
			w.guard(a, 9)
		}},
		{"guarded write after the slot was gone", locks, func(w writer) {
			a := w.Acquire(1, "l", 2)
			a.Granted(5)
			a.End()
			w.read(7)
			w.guard(a, 8)
		}},
		{"guarded write refused while the lock was held", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.guarded(a, "x").Return(Result{NotHeld: true})
			w.guard(a, 6)
		}},
		{"guarded write refused after the end", nil, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			a.End()
			w.guarded(a, "x").Return(Result{NotHeld: true})
		}},
		{"slot of a holder disappeared", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.read(7)
		}},
		{"slot disappeared, its process was killed", nil, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.ClientsStopped(func(client int) bool { return client == 1 })
			w.read(7)
		}},
		{"slot disappeared, another process was killed", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.ClientsStopped(func(client int) bool { return client == 2 })
			w.read(7)
		}},
		{"holder removed by a revocation", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.Revoke("l", 5)
			w.read(7)
		}},
		{"holder removed by the drain of its node", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.Drain(func(client int) bool { return client == 1 })()
			w.read(7)
		}},
		{"waiter overtaken in the drain of its node", nil, func(w writer) {
			w.Acquire(1, "l", 1).Queued(5)
			w.Drain(func(client int) bool { return client == 1 })()
			w.Acquire(2, "l", 1).Granted(6)
		}},
		{"waiter overtaken in the drain of another node", locks, func(w writer) {
			w.Acquire(1, "l", 1).Queued(5)
			w.Drain(func(client int) bool { return client == 3 })()
			w.Acquire(2, "l", 1).Granted(6)
		}},
		{"waiter removed by a revocation", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			w.read(6, Slot{5, a.Label}, Slot{6, b.Label})
			w.Revoke("l", 6)
			w.read(7, Slot{5, a.Label})
		}},
		{"slot of a waiter disappeared", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			w.read(6, Slot{5, a.Label}, Slot{6, b.Label})
			w.read(7, Slot{5, a.Label})
		}},
		{"slot came back", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			a.End()
			b.Cancel()
			w.read(6, Slot{6, b.Label})
			w.read(7)
			w.read(8, Slot{6, b.Label})
		}},
		{"slots out of order", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			w.read(6, Slot{6, b.Label}, Slot{5, a.Label})
		}},
		{"one revision read in two ways", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			w.read(6, Slot{5, a.Label})
			w.read(6)
		}},
		{"late watcher", nil, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			a.Granted(5)
			a.End()
			b.Granted(6)
			w.WatchQueue("w", "l").Return(5, []Slot{{5, a.Label}})
		}},
		{"watcher saw a slot that came back", locks, func(w writer) {
			a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
			w.WatchQueue("w", "l").Return(5, nil)
			w.WatchQueue("w", "l").Return(7, []Slot{{5, a.Label}, {6, b.Label}})
		}},
		{"slot that no client requested", locks, func(w writer) { w.read(6, Slot{5, "a1"}) }},
		{"request refused because of a holder that had released", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			a.End()
			a.Released()
			w.Acquire(2, "l", 1).Refused(5)
		}},
		{"request refused because of a holder", nil, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			w.Acquire(2, "l", 1).Refused(5)
		}},
		{"slot exists after its release", locks, func(w writer) {
			a := w.Acquire(1, "l", 1)
			a.Granted(5)
			a.End()
			a.Released()
			w.read(7, Slot{5, a.Label})
		}},
	})
}

// TestEndNoticedLate checks that a slot may disappear, and be granted again, at the time at which its holder notices that its context has ended.
func TestEndNoticedLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writer{NewRecorder()}
		a, b := w.Acquire(1, "l", 1), w.Acquire(2, "l", 1)
		a.Granted(5)
		time.Sleep(time.Millisecond)
		w.read(7)
		b.Granted(8)
		a.End()
		if r := check(w.History()); len(r.violations) > 0 {
			t.Error(r.violations)
		}
		time.Sleep(time.Millisecond)
		c := w.Acquire(3, "l", 1)
		c.Granted(9)
		time.Sleep(time.Millisecond)
		b.End()
		if r := check(w.History()); !slices.Equal(r.failed(), locks) {
			t.Errorf("two holders at once: checkers that failed: %v", r.failed())
		}
	})
}
