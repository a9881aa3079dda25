package impatient

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

const (
	// noID has the form of an ID, and belongs to no call.
	noID     = "id99999999"
	idLength = len(noID)
	// effectsPrefix has the keys whose values are the IDs of the calls that have written them.
	effectsPrefix = "effects/"
	// countersPrefix has the keys that are named after a call, which adds 1 to them.
	countersPrefix = "counters/"
)

var idPattern = regexp.MustCompile(`id\d{8}`)

// ledger has what each call has reported, and what it has done. It is safe for concurrent use.
type ledger struct {
	mu      sync.Mutex
	entries map[string]*entry // by ID
}

type entry struct {
	what    string
	outcome kith.Outcome
	err     error
	effects int
}

func (l *ledger) newID(what string) string {
	l.mu.Lock()
	defer l.mu.Unlock()

	id := fmt.Sprintf("id%08d", len(l.entries))
	l.entries[id] = &entry{what: what, outcome: kith.Unknown}
	return id
}

// addEffect counts an effect of the call whose ID is the first in text.
func (l *ledger) addEffect(text []byte) {
	l.update(string(idPattern.Find(text)), func(e *entry) { e.effects++ })
}

// explain adds to each ID in text what its call was.
func (l *ledger) explain(text string) string {
	return idPattern.ReplaceAllStringFunc(text, func(id string) string {
		l.update(id, func(e *entry) { id += " (" + e.what + ")" })
		return id
	})
}

func (l *ledger) update(id string, change func(*entry)) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if e := l.entries[id]; e != nil {
		change(e)
	}
}

// claim records the outcome of err, which checkOutcomes compares with the effects of the call.
func (c *caller) claim(err error) error {
	c.finish()
	c.ledger.update(c.id, func(e *entry) { e.outcome, e.err = kith.OutcomeOf(err), err })
	return err
}

// hideCause is for calls that return the bare cause of their context, which states no outcome of theirs.
func (c *caller) hideCause(err error) error {
	if e, ok := errors.AsType[*outcome.Error](err); ok && e == c.impatient.cause {
		return context.Canceled
	}
	return err
}

// claimNow is claim for an effect that does not last until the end of the test.
func (c *caller) claimNow(err error, hasEffect func() bool) error {
	c.finish()
	must(c.Event("flush").Fire(c.patient)) // a node's writes commit in order
	if hasEffect() {
		c.ledger.addEffect(c.body())
	}
	return c.claim(err)
}

// key returns a key in which c.body() counts as an effect.
func (c *caller) key() string { return effectsPrefix + c.id }

// counter returns a key whose value is the number of the call's effects.
func (c *caller) counter() string { return countersPrefix + c.id }

// checkOutcomes requires one effect of each call that was done, none of those that were not, and at
// most one of all others. No call may be running.
func (s *site) checkOutcomes() {
	var stored []string
	wait.NoError(s.t, func() error { return recoverStep(func() error { stored = s.storedEffects(); return nil }) })
	for _, id := range stored {
		s.ledger.addEffect([]byte(id))
	}

	s.ledger.mu.Lock()
	var entries []entry
	for _, e := range s.ledger.entries {
		entries = append(entries, *e)
	}
	s.ledger.mu.Unlock()

	counts := make(map[kith.Outcome]int)
	for _, e := range entries {
		counts[e.outcome]++
		if e.effects > 1 || e.outcome == kith.Done && e.effects == 0 || e.outcome == kith.NotDone && e.effects > 0 {
			s.t.Errorf("%s: the outcome is %q, but it has %d effects: %v", e.what, e.outcome, e.effects, e.err)
		}
	}
	s.t.Logf("%d calls; %d changes were done, and %d not done", len(entries), counts[kith.Done], counts[kith.NotDone])
}

// storedEffects returns the IDs in keys and journals.
func (s *site) storedEffects() (ids []string) {
	ctx, r := s.t.Context(), s.replicas[0].Load()
	for e, err := range r.KV().All(ctx, effectsPrefix) {
		check(err)
		found := idPattern.FindAllString(string(e.Value), -1)
		if len(found)*idLength != len(e.Value) {
			s.t.Errorf("%s has the value %q", s.ledger.explain(e.Key), e.Value)
		}
		ids = append(ids, found...)
	}

	for item, err := range kv.Typed[int](r.KV(), countersPrefix, nil).All(ctx) {
		check(err)
		ids = append(ids, slices.Repeat([]string{item.Key}, item.Value)...)
	}

	for i := range r.journals.Count() {
		ids = append(ids, must(shard.Read[[]string](ctx, r.journals.At(i), "", "last", math.MaxInt32))...)
	}
	return ids
}
