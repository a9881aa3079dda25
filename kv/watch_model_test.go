package kv_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

// reader reads a watch at the speed that the test permits, and compares it with the model.
type reader struct {
	model   *model
	match   func(key string) bool
	permits chan struct{}

	mu       sync.Mutex // guards what follows, until the watch has ended
	received []kv.Change
	err      error // that ended the watch

	mirror  map[string]string
	syncing bool   // between a Resync, or the beginning, and Synced
	seen    uint64 // revision up to which it has received every change
	pending []string
	resyncs int
}

// read reads until the watch ends.
func (r *reader) read(changes iter.Seq2[kv.Change, error]) {
	for c, err := range changes {
		r.mu.Lock()
		r.received, r.err = append(r.received, c), err
		r.mu.Unlock()
		<-r.permits
	}
}

// check compares the changes of a watch after a revision with the model.
func (r *reader) check(after int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return r.err
	}
	r.seen, r.syncing, r.mirror = uint64(after), after == 0, make(map[string]string)
	for key, v := range r.model.at(r.seen) {
		if r.match(key) {
			r.mirror[key] = v.text
		}
	}
	for _, c := range r.received {
		if err := r.take(c); err != nil {
			return err
		}
	}
	return r.finish()
}

func (r *reader) take(c kv.Change) error {
	if c.Kind == kv.Resync {
		r.resyncs++
		claimed := uint64(c.Previous) // the stream claims to be complete up to here
		if missing := r.model.changes(r.match, r.seen, claimed); claimed < r.seen || len(missing) > 0 || len(r.pending) > 0 {
			return fmt.Errorf("resync from %d, but the stream was at %d, missing %q and %q", claimed, r.seen, r.pending, missing)
		}
		r.syncing, r.mirror = true, make(map[string]string)
		return nil
	}
	switch c.Kind {
	case kv.Written:
		r.mirror[c.Key] = string(c.Value)
	case kv.Deleted, kv.Expired:
		delete(r.mirror, c.Key)
	}
	if r.syncing {
		return r.takeState(c)
	}
	return r.takeChange(c)
}

// takeState checks an element of the current state.
func (r *reader) takeState(c kv.Change) error {
	switch {
	case c.Kind == kv.Synced:
		r.syncing, r.seen = false, uint64(c.Revision)
		want := map[string]string{}
		for key, v := range r.model.at(r.seen) {
			if r.match(key) {
				want[key] = v.text
			}
		}
		if !c.Last || !maps.Equal(want, r.mirror) {
			return fmt.Errorf("synced at %d with %v, want %v", c.Revision, r.mirror, want)
		}
	case c.Last, !r.match(c.Key), c.Existing != (c.Kind == kv.Written):
		return fmt.Errorf("in the state: %+v", c)
	}
	return nil
}

// takeChange checks that a change is the next one of the model.
func (r *reader) takeChange(c kv.Change) error {
	got := fmt.Sprintf("%d %s %s", c.Revision, c.Kind, c.Key)
	if c.Kind == kv.Written {
		got += "=" + string(c.Value)
	}
	got += fmt.Sprintf(" previous=%d", c.Previous)
	if c.Last {
		got += " last"
	}
	if len(r.pending) == 0 {
		r.pending = r.model.changes(r.match, r.seen, uint64(c.Revision))
	}
	// Within one revision the order is the writer's.
	i := slices.IndexFunc(r.pending, func(want string) bool {
		return strings.TrimSuffix(want, " last") == strings.TrimSuffix(got, " last")
	})
	if i < 0 || c.Existing || c.Last != (len(r.pending) == 1) {
		return fmt.Errorf("got %q (existing: %v), want one of %q", got, c.Existing, r.pending)
	}
	if r.pending = slices.Delete(r.pending, i, i+1); len(r.pending) == 0 {
		r.seen = uint64(c.Revision)
	}
	return nil
}

// finish checks that the reader has received everything.
func (r *reader) finish() error {
	want := map[string]string{}
	for key, v := range r.model.current() {
		if r.match(key) {
			want[key] = v.text
		}
	}
	switch {
	case r.syncing, len(r.pending) > 0:
		return fmt.Errorf("the stream stopped before all changes of a revision or state: %q", r.pending)
	case len(r.model.changes(r.match, r.seen, r.model.revision())) > 0:
		return fmt.Errorf("the stream stopped at %d: %q are missing", r.seen, r.model.changes(r.match, r.seen, r.model.revision()))
	case !maps.Equal(want, r.mirror):
		return fmt.Errorf("the reader has %v, want %v", r.mirror, want)
	}
	return nil
}

// scenario is a sequence of writes during a watch.
type scenario struct {
	history       uint64 // events that the cluster remembers
	name          string
	exact         bool
	before, after []step
	from          int // the watch begins after this revision; 0 for the current state
	stale         bool
}

func drawScenario(t *rapid.T) scenario {
	s := scenario{
		history: rapid.SampledFrom([]uint64{1, 3, 8, 1000}).Draw(t, "history"),
		name:    rapid.SampledFrom([]string{"", "a", "a/", "a/2", "b/", "zz"}).Draw(t, "name"),
		exact:   rapid.Bool().Draw(t, "exact"),
		stale:   rapid.Bool().Draw(t, "stale"),
	}
	if s.exact && s.name == "" {
		s.name = "a"
	}
	kinds := append([]string{"read", "read", "hold", "release", "install"}, writing...)
	for range rapid.IntRange(0, 20).Draw(t, "before") {
		s.before = append(s.before, drawStep(t, writing))
	}
	for range rapid.IntRange(0, 40).Draw(t, "after") {
		s.after = append(s.after, drawStep(t, kinds))
	}
	if rapid.Bool().Draw(t, "from a revision") {
		s.from = rapid.IntRange(1, 30).Draw(t, "from")
	}
	return s
}

// run runs the scenario and returns the reader and the first error.
func (s scenario) run(t *testing.T) (r *reader, err error) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c := replicatest.New(&statepb.Limits{HistoryEvents: s.history})
		m := newModel(c)
		for _, step := range s.before {
			if err = m.write(ctx, step); err != nil {
				return
			}
		}
		n := c.Join()
		store := n.KV()
		if s.stale {
			store = store.Stale()
		}
		r = &reader{model: m, permits: make(chan struct{}, 1<<20), match: func(key string) bool { return strings.HasPrefix(key, s.name) }}
		watch := store.Watch
		if s.exact {
			watch = store.WatchKey
			r.match = func(key string) bool { return key == s.name }
		}
		s.from = min(s.from, int(m.revision())) // for the rest see TestWatchFromFutureRevision
		go r.read(watch(ctx, s.name, kv.Revision(s.from)))
		if err = s.play(ctx, m, n, r); err == nil {
			err = r.check(s.from)
		}
		cancel()
		synctest.Wait()
		if left := n.Subscriptions(); err == nil && left > 0 {
			err = fmt.Errorf("%d subscriptions are left", left)
		}
	})
	return r, err
}

func (s scenario) play(ctx context.Context, m *model, n *node, r *reader) error {
	for _, step := range s.after {
		switch step.do {
		case "read":
			for range step.count {
				r.permits <- struct{}{}
			}
		case "hold":
			n.Delay(true)
		case "release":
			n.Delay(false)
		case "install":
			n.Install()
		}
		if err := m.write(ctx, step); err != nil {
			return err
		}
		synctest.Wait()
	}
	n.Delay(false)
	close(r.permits)
	synctest.Wait()
	return nil
}

// TestWatchIsCompleteAndInOrder (S16): a watch sends every change once and in order, or a Resync, with slow readers, a
// short history, and nodes that are behind or restore snapshots.
func TestWatchIsCompleteAndInOrder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := drawScenario(rt)
		r, err := s.run(t)
		if err != nil {
			rt.Fatalf("%+v: %v", s, err)
		}
		if r.resyncs > 0 && s.history == 1000 {
			rt.Fatalf("%d resyncs, but nothing was forgotten", r.resyncs)
		}
	})
}

// The scenarios of one run can all lack a resync by chance, so this test draws until it has one.
func TestWatchScenariosCoverResyncs(t *testing.T) {
	for seed := range 1000 {
		s := rapid.Custom(drawScenario).Example(seed)
		r, err := s.run(t)
		if err != nil {
			t.Fatalf("%+v: %v", s, err)
		}
		if r.resyncs > 0 {
			return
		}
	}
	t.Error("no scenario leads to a resync")
}
