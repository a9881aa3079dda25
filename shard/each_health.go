package shard

import (
	"hash/fnv"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// keyHealth has the results of the keys that a worker of Each owns, for rules.KeyHistory. It is safe
// for concurrent use.
type keyHealth struct {
	wake func() // makes the worker review its keys; set before the first call

	mu      sync.Mutex // guards the fields below
	keys    map[record.KeyID]rules.Key
	failing int  // the number of keys that have a Failure
	worked  bool // a key has run well
}

// keyID returns the ID of a key with a value. All workers must compute the same ID.
func keyID(key string, value []byte) record.KeyID {
	h := fnv.New64a()
	h.Write([]byte(strconv.Quote(key)))
	h.Write(value)
	return record.KeyID(h.Sum64())
}

// begin notes that a call of a key begins.
func (h *keyHealth) begin(id record.KeyID, index int) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.keys[id] = rules.Key{Index: index, Began: time.Now(), Failure: h.keys[id].Failure}
}

// finish notes that a call has returned nil before its context ended.
func (h *keyHealth) finish(id record.KeyID) {
	h.mu.Lock()
	defer h.mu.Unlock()

	k := h.remove(id)
	h.keys[id], h.worked = rules.Key{Index: k.Index, Finished: true}, true
}

// fail notes that a call has failed. The argument cause describes the error.
func (h *keyHealth) fail(id record.KeyID, cause string) {
	h.mu.Lock()
	last := h.remove(id)
	k := rules.Key{Index: last.Index}
	if took := time.Since(last.Began); took > rules.MaxKeyFailure {
		h.worked = true
	} else {
		k.Failure = &rules.KeyFailure{First: last.Began, Began: last.Began, Took: took, Err: cause}
		if last.Failure != nil {
			k.Failure.First = last.Failure.First
		}
		h.failing++
	}
	h.keys[id] = k
	first := h.failing == 1
	h.mu.Unlock()

	if first {
		h.wake()
	}
}

// forget removes a key that has changed or moved.
func (h *keyHealth) forget(id record.KeyID) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.remove(id)
}

// remove takes a key out of the map, and returns it. mu is held.
func (h *keyHealth) remove(id record.KeyID) rules.Key {
	k := h.keys[id]
	if delete(h.keys, id); k.Failure != nil {
		h.failing--
	}
	return k
}

// keyReview is the state of a worker of Each that judges itself by its keys.
type keyReview struct {
	history rules.KeyHistory
	verdict rules.KeyVerdict
	next    time.Time // no review happens before this time
}

// reviewKeys applies the rules to the keys of a worker of Each. It does so once a second while a key
// fails here, or a worker compares keys.
func (m *localMember) reviewKeys() (wake time.Time) {
	h, r := m.set.keyHealth, &m.keyReview
	if h == nil {
		return time.Time{}
	}
	if !passed(r.next) {
		return r.next
	}

	asked := slices.ContainsFunc(m.view.Members(), func(w record.Member) bool { return w.Samples != nil })
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.failing == 0 && !asked && !r.history.IsComparing() {
		r.verdict = rules.KeyVerdict{}
	} else {
		now := time.Now()
		r.verdict = r.history.Judge(rules.KeyFacts{Now: now, Count: m.set.count, Keys: h.keys, Worked: h.worked, Others: m.view.Peers()})
		r.next = now.Add(reviewInterval)
		wake = r.next
	}

	m.storeReadiness()
	return wake
}
