package shard_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// notes is the state of most tests of journals: its events, in order. An event of dashes removes as
// many notes, and one that begins with "!" panics after it has been added.
type notes []string

func (n *notes) add(note string) {
	if strings.HasPrefix(note, "-") {
		*n = (*n)[:len(*n)-len(note)]
		return
	}

	*n = append(*n, note)
	if strings.HasPrefix(note, "!") {
		panic("bad note")
	}
}

type notesJournal = shard.Journal[notes, string]

// heldShard is the only shard of a set, which a test owns until it calls release.
type heldShard struct {
	*shard.Shard
	t       *testing.T
	ctx     context.Context
	release func() error
	crashed atomic.Bool

	// intercept, if not nil, gets each transaction of the journal, and the function that sends it.
	intercept func(t journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error)
}

// hold starts a worker on a node, and waits until it has a shard.
func (s *service) hold(node string, options ...shard.Option) *heldShard {
	owned := make(chan *heldShard, s.count+1)
	release := s.run(node, func(ctx context.Context, o *shard.Shard) error {
		owned <- &heldShard{Shard: o, t: s.t, ctx: ctx}
		<-o.Draining()
		return nil
	}, options...)

	h := <-owned
	h.release = release
	return h
}

// crash is release without any further write.
func (h *heldShard) crash() {
	h.crashed.Store(true)
	h.release()
}

func (h *heldShard) JournalHost() journal.Host {
	host := h.Shard.JournalHost()
	host.Store = interceptedStore{host.Store, h}
	return host
}

type interceptedStore struct {
	journal.Store
	shard *heldShard
}

func (s interceptedStore) Commit(ctx context.Context, t journal.Txn) (kv.TxnResult, error) {
	if s.shard.crashed.Load() {
		return kv.TxnResult{}, errNoReply
	}
	if s.shard.intercept == nil {
		return s.Store.Commit(ctx, t)
	}
	return s.shard.intercept(t, func() (kv.TxnResult, error) { return s.Store.Commit(s.shard.t.Context(), t) })
}

// errNoReply has an unknown outcome.
var errNoReply = errors.New("no reply")

func (h *heldShard) open() *notesJournal {
	h.t.Helper()

	j, err := shard.OpenJournal(h.ctx, h, (*notes).add)
	if err != nil {
		h.t.Fatal(err)
	}
	return j
}

func appendNotes(t *testing.T, j *notesJournal, all ...string) {
	t.Helper()

	for _, note := range all {
		if err := j.Append(t.Context(), note); err != nil {
			t.Fatal(err)
		}
	}
}

func notesOf(j *notesJournal) (all notes) {
	j.Read(func(n *notes) { all = slices.Clone(*n) })
	return all
}

func wantNotes(t *testing.T, j *notesJournal, want ...string) {
	t.Helper()

	if got := notesOf(j); !slices.Equal(got, want) {
		t.Fatalf("got %d notes, want %d:\n%.12q\n%.12q", len(got), len(want), got, want)
	}
}

// wantNotDone checks that err had no effect, matches target, and contains text.
func wantNotDone(t *testing.T, err, target error, text string) {
	t.Helper()

	if !errors.Is(err, target) || kith.OutcomeOf(err) != kith.NotDone || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v; want %v, not done, with %q", err, target, text)
	}
}

// journalKeys returns the keys of all journals, and what they take of the quota.
func (s *service) journalKeys() (keys []string, bytes int) {
	for e, err := range s.Node("alpha").KV().All(s.t.Context(), "kith/journals/") {
		if err != nil {
			s.t.Fatal(err)
		}
		keys, bytes = append(keys, e.Key), bytes+len(e.Key)+len(e.Value)+160
	}
	return keys, bytes
}

func (s *service) setJournalLimits(limits kith.Limits) {
	if err := s.Node("alpha").SetLimits(s.t.Context(), limits); err != nil {
		s.t.Fatal(err)
	}
}

func serveMachine[State, Event, Result any](apply func(*State, Event) Result) function {
	return func(ctx context.Context, s *shard.Shard) error {
		m, err := shard.OpenMachine(ctx, s, apply)
		if err != nil {
			return err
		}
		return m.Serve(nil)
	}
}

// send sends the events 1 to n, and returns the last result.
func (s *service) send(n int) (result int) {
	s.t.Helper()

	for i := range n {
		var err error
		if result, err = shard.Do[int](s.t.Context(), s.set("alpha"), "", i+1); err != nil {
			s.t.Fatal(err)
		}
	}
	return result
}

// wantWarnings checks that there is one warning or notice about journals for each text.
func (s *service) wantWarnings(texts ...string) {
	s.t.Helper()

	checkup := s.Node("alpha").Checkup(s.t.Context())
	got := checkup.Warnings
	for _, f := range checkup.Status.Notices {
		got = append(got, f.Text)
	}
	got = slices.DeleteFunc(got, func(w string) bool { return !strings.Contains(w, "journal") })
	if !slices.EqualFunc(got, texts, strings.Contains) {
		s.t.Errorf("got the warnings %q, want %q", got, texts)
	}
}
