package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// Counter records additions to one key, and checks them against a model. It is safe for concurrent use.
//
// Sums repeat, so they identify no operation. Each addition therefore writes a receipt in the same
// transaction. The receipts give the order of all that took effect, also of those of unknown outcome.
type Counter struct {
	Key string // the receipts are below it

	mu        sync.Mutex // guards the fields below
	clock     int
	additions []addition
}

// Addition is a delta with its bounds.
type Addition struct{ Delta, AtLeast, AtMost int64 }

// refuses reports whether a bound refuses the addition to value.
func (a Addition) refuses(value int64) bool {
	return a.Delta > 0 && value+a.Delta > a.AtMost || a.Delta < 0 && value+a.Delta < a.AtLeast
}

// addition is a call that has returned.
type addition struct {
	Addition
	called, returned int // by the clock of the Counter

	outcome  outcome.Outcome
	refused  bool  // by a bound
	value    int64 // the sum, or the value in the refusal
	revision kv.Revision

	receipt kv.Revision // 0 without one
}

// Add does an addition and records it. It blocks until the result is known, or until ctx ends.
func (c *Counter) Add(ctx context.Context, store *kv.Store, what Addition) {
	a := addition{Addition: what, called: c.tick()}
	r, err := store.Commit(ctx, kv.Txn().Then(
		kv.OpSet(c.receiptOf(a), nil),
		kv.OpAdd(c.Key, a.Delta, kv.AtLeast(a.AtLeast), kv.AtMost(a.AtMost)),
	))

	a.returned, a.outcome = c.tick(), outcome.Done
	if err == nil {
		a.value, a.revision = r.Results[1].Sum, r.Revision
	} else {
		a.outcome = Failed(err).Outcome
	}
	if bound, ok := errors.AsType[*kv.BoundError](err); ok {
		a.refused, a.value = true, bound.Value
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.additions = append(c.additions, a)
}

func (c *Counter) tick() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	return c.clock
}

func (c *Counter) receiptOf(a addition) string { return fmt.Sprint(c.Key, "/", a.called) }

// Check returns the first contradiction between the results and the keys, which were read after all
// calls of Add had returned.
func (c *Counter) Check(keys *kv.Snapshot) error {
	c.mu.Lock()
	all := slices.Clone(c.additions)
	c.mu.Unlock()

	for i, a := range all {
		receipt, _ := keys.Get(c.receiptOf(a))
		if all[i].receipt = receipt.Revision; receipt.Created != receipt.Revision {
			return fmt.Errorf("%+v was also applied at revision %d", all[i], receipt.Created)
		}
	}

	stored, _ := keys.Get(c.Key)
	final, err := strconv.ParseInt(cmp.Or(string(stored.Value), "0"), 10, 64)
	return cmp.Or(err, checkAdditions(all, final))
}

// checkAdditions replays the additions in the order of their receipts.
func checkAdditions(all []addition, final int64) error {
	applied := slices.DeleteFunc(slices.Clone(all), func(a addition) bool { return a.receipt == 0 })
	slices.SortFunc(applied, func(a, b addition) int { return cmp.Compare(a.receipt, b.receipt) })

	values, lastCall := []int64{0}, 0 // values[i] is the one before applied[i]
	for i, a := range applied {
		switch done := a.outcome == outcome.Done; {
		case a.refuses(values[i]):
			return fmt.Errorf("%+v has passed its bound from %d", a, values[i])
		case done && a.value != values[i]+a.Delta:
			return fmt.Errorf("%+v has a wrong sum: the value was %d", a, values[i])
		case done && a.returned < lastCall:
			return fmt.Errorf("%+v was applied after a later call", a)
		}
		values, lastCall = append(values, values[i]+a.Delta), max(lastCall, a.called)
	}

	for _, a := range all {
		switch {
		case a.outcome != outcome.Unknown && a.revision != a.receipt:
			return fmt.Errorf("the outcome of %+v contradicts its receipt", a)
		case a.refused && !(a.refuses(a.value) && slices.Contains(valuesDuring(a, applied, values), a.value)):
			return fmt.Errorf("%+v was wrongly refused", a)
		}
	}

	if want := values[len(applied)]; final != want {
		return fmt.Errorf("the final value is %d, want %d", final, want)
	}
	return nil
}

// valuesDuring returns the values that the counter can have had during a call.
func valuesDuring(call addition, applied []addition, values []int64) []int64 {
	first, last := 0, 0
	for ; last < len(applied) && applied[last].called < call.returned; last++ {
		if a := applied[last]; a.outcome == outcome.Done && a.returned < call.called {
			first = last + 1
		}
	}
	return values[first : last+1]
}

// Summary counts what was recorded, for a test's log.
func (c *Counter) Summary() string {
	c.mu.Lock()
	defer c.mu.Unlock()

	outcomes, refused := make(map[outcome.Outcome]int), 0
	for _, a := range c.additions {
		if outcomes[a.outcome]++; a.refused {
			refused++
		}
	}
	return fmt.Sprintf("%d additions: %d done, %d unknown, %d refused by a bound",
		len(c.additions), outcomes[outcome.Done], outcomes[outcome.Unknown], refused)
}
