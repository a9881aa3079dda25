package check

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// bug is a bug that a store can have.
type bug string

const (
	noBug              bug = ""
	staleReads         bug = "stale reads"
	staleLists         bug = "stale lists"
	lostUpdates        bug = "lost updates"
	inventedValues     bug = "invented values"
	repeatedWrites     bug = "repeated writes"
	lostWrites         bug = "lost writes"
	reusedRevisions    bug = "reused revisions"
	revisionsBackwards bug = "revisions backwards"
	ignoredConditions  bug = "ignored conditions"
	falseConflicts     bug = "false conflicts"
	tornTransactions   bug = "torn transactions"
	droppedChanges     bug = "dropped changes"
	swappedChanges     bug = "swapped changes"
	wrongPrevious      bug = "wrong previous revisions"
	silentGaps         bug = "silent gaps"
	tornStates         bug = "torn states"
	falseFailures      bug = "failures that were done"
)

// store is a correct store, unless it has a bug.
type store struct {
	bug bug

	mu       sync.Mutex // guards the fields below
	rand     *rand.Rand
	revision uint64
	keys     map[string]Entry
	log      []kv.Change
	past     []map[string]Entry
	repeat   func() // the last write
}

func newStore(seed uint64, b bug) *store {
	return &store{bug: b, rand: rand.New(rand.NewPCG(seed, 99)), keys: make(map[string]Entry)}
}

// triggers reports whether the bug b has an effect now.
func (s *store) triggers(b bug) bool { return s.bug == b && s.rand.IntN(6) == 0 }

// do does op at this moment.
func (s *store) do(op Op) Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.past = append(s.past, maps.Clone(s.keys))
	if s.repeat != nil && s.triggers(repeatedWrites) {
		s.repeat()
	}
	if s.triggers(lostWrites) {
		s.keys = maps.Clone(s.past[max(0, len(s.past)-2)])
	}
	conflict := slices.ContainsFunc(op.If, func(c Condition) bool { return s.keys[c.Key].Revision != c.Revision })
	switch {
	case s.triggers(ignoredConditions):
		conflict = false
	case len(op.If) > 0 && s.triggers(falseConflicts):
		conflict = true
	}
	switch {
	case op.Kind == Txn:
		return s.txn(op, conflict)
	case conflict:
		r := s.get(op.If[0].Key)
		return Result{Outcome: outcome.Done, Conflict: true, Found: r.Found, Revision: r.Revision}
	case op.Kind == Get && s.triggers(inventedValues):
		return found("invented", max(s.revision, 1))
	case op.Kind == Get && s.triggers(staleReads):
		defer func(keys map[string]Entry) { s.keys = keys }(s.keys)
		s.keys = s.past[s.rand.IntN(len(s.past))]
	case op.Kind == List || op.Kind == All:
		return Result{Outcome: outcome.Done, Revision: s.revision, Entries: s.list(op.Key)}
	}
	s.repeat = func() { s.change([]Op{op}) }
	return s.change([]Op{op})[0]
}

func (s *store) txn(op Op, conflict bool) Result {
	branch := op.Then
	if conflict {
		branch = op.Else
	}
	if s.triggers(tornTransactions) {
		s.change(branch[len(branch)-1:])
	}
	results := s.change(branch)
	return Result{Outcome: outcome.Done, Conflict: conflict, Ops: results, Revision: s.revision}
}

func (s *store) get(key string) Result {
	e, ok := s.keys[key]
	return Result{Outcome: outcome.Done, Found: ok, Value: e.Value, Revision: e.Revision}
}

func (s *store) list(prefix string) []Entry {
	keys := s.keys
	if s.triggers(staleLists) {
		keys = s.past[s.rand.IntN(len(s.past))]
	}
	entries := slices.SortedFunc(maps.Values(keys), func(a, b Entry) int { return cmp.Compare(a.Key, b.Key) })
	return slices.DeleteFunc(entries, func(e Entry) bool { return !strings.HasPrefix(e.Key, prefix) })
}

// change does all ops with one revision, if they change anything.
func (s *store) change(ops []Op) []Result {
	next := s.revision + 1
	var changes []kv.Change
	put := func(kind kv.Kind, key, value string) {
		previous := s.keys[key].Revision
		if s.triggers(wrongPrevious) {
			previous /= 2
		}
		changes = append(changes, kv.Change{
			Kind: kind, Key: key, Value: []byte(value), Revision: kv.Revision(next), Previous: kv.Revision(previous),
		})
		if s.keys[key] = (Entry{key, value, next}); kind == kv.Deleted {
			delete(s.keys, key)
		}
	}
	var results []Result
	for _, op := range ops {
		r := s.get(op.Key)
		switch {
		case op.Kind == Set && !s.triggers(lostUpdates):
			r = at(0)
			put(kv.Written, op.Key, op.Value)
		case op.Kind == Delete && r.Found:
			r.Value = ""
			put(kv.Deleted, op.Key, "")
		case op.Kind == DeletePrefix:
			r = at(0)
			for _, e := range s.list(op.Key) {
				put(kv.Deleted, e.Key, "")
				r.Count++
			}
		}
		results = append(results, r)
	}
	if len(changes) > 0 {
		s.commit(next, changes)
	}
	for i := range results {
		if ops[i].Kind != Get {
			results[i].Revision = s.revision
		}
	}
	return results
}

// commit appends the changes of one revision to the log.
func (s *store) commit(revision uint64, changes []kv.Change) {
	changes[len(changes)-1].Last = true
	switch {
	case s.triggers(reusedRevisions):
	case s.triggers(revisionsBackwards):
		s.revision = revision / 2
	default:
		s.revision = revision
	}
	switch {
	case s.triggers(droppedChanges) && len(changes) == 1:
	case s.triggers(swappedChanges) && len(s.log) > 0:
		s.log = slices.Insert(s.log, len(s.log)-1, changes...)
	default:
		s.log = append(s.log, changes...)
	}
}

// watcher receives the changes of a store.
type watcher struct {
	store   *store
	watch   *Watch
	started bool
	after   uint64
}

// read receives what is new. If the watcher is below floor, it has missed changes.
func (w *watcher) read(floor uint64) {
	s := w.store
	s.mu.Lock()
	defer s.mu.Unlock()
	missed := w.started && w.after < min(floor, s.revision)
	if missed && s.bug != silentGaps {
		w.watch.Receive(resync(kv.Revision(w.after)))
	}
	if !w.started || missed && s.bug != silentGaps {
		for i, e := range s.list(w.watch.Prefix) {
			if s.bug != tornStates || i > 0 {
				w.watch.Receive(existing(e.Key, e.Value, kv.Revision(e.Revision)))
			}
		}
		w.watch.Receive(synced(kv.Revision(s.revision)))
	} else if !missed {
		var changes []kv.Change
		for _, c := range s.log {
			if uint64(c.Revision) > w.after && strings.HasPrefix(c.Key, w.watch.Prefix) {
				changes = append(changes, c)
			}
		}
		for i, c := range changes {
			c.Last = i+1 == len(changes) || changes[i+1].Revision != c.Revision
			w.watch.Receive(c)
		}
	}
	w.started, w.after = true, max(w.after, s.revision)
}

// direct is a client of a store that answers at once.
type direct struct{ store *store }

func (c direct) Do(_ context.Context, op Op) Result { return c.store.do(op) }

// remote is a client of a store over a network that delays and loses messages.
type remote struct {
	store *store
	rand  *rand.Rand
	late  *sync.WaitGroup // requests that arrive after the client has given up
	loss  float64         // the fraction of lost messages
}

func (c *remote) delay(mean time.Duration) {
	time.Sleep(time.Duration(c.rand.ExpFloat64() * float64(mean)))
}

func (c *remote) Do(_ context.Context, op Op) Result {
	c.delay(3 * time.Millisecond)
	if c.rand.Float64() < c.loss {
		return c.lose(op)
	}
	r := c.store.do(op)
	c.delay(3 * time.Millisecond)
	return r
}

// lose fails in one of the ways in which a message gets lost: op is never done, done, done
// later, or it is known that it was not done.
func (c *remote) lose(op Op) Result {
	r := Result{Outcome: outcome.Unknown, Err: errors.New("lost")}
	switch c.rand.IntN(4) {
	case 0:
	case 1:
		c.store.do(op)
	case 2:
		after := time.Duration(c.rand.ExpFloat64() * float64(15*time.Millisecond))
		c.late.Go(func() {
			time.Sleep(after)
			c.store.do(op)
		})
	case 3:
		if c.store.bug == falseFailures {
			c.store.do(op)
		}
		r.Outcome = outcome.NotDone
	}
	return r
}
