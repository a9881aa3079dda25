package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// history is what the processes of testdata/workload have reported. It is safe for concurrent use.
type history struct {
	mu      sync.Mutex
	writers map[string]*writer
	writes  map[string]time.Time // when each key was acknowledged
	holds   map[uint64]hold      // by fencing token
	faults  []string
}

type writer struct {
	first, last time.Time // of its attempts
	acks        []time.Time
}

// hold is a time during which a process has certainly held the lock.
type hold struct {
	holder      string
	first, last time.Time
}

func newHistory() *history {
	return &history{
		writers: make(map[string]*writer),
		writes:  make(map[string]time.Time),
		holds:   make(map[uint64]hold),
	}
}

// add takes one report.
func (h *history) add(report string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	var name, kind string
	var number uint64
	var nanoseconds int64
	if _, err := fmt.Sscan(report, &name, &kind, &number, &nanoseconds); err != nil {
		h.faults = append(h.faults, fmt.Sprintf("the report %q: %v", report, err))
		return
	}
	at := time.Unix(0, nanoseconds)

	if kind == "holds" {
		held, known := h.holds[number]
		if !known {
			held = hold{holder: name, first: at}
		} else if held.holder != name {
			h.faults = append(h.faults, fmt.Sprintf("%s and %s have the token %d", held.holder, name, number))
		}
		held.last = at
		h.holds[number] = held
		return
	}

	if h.writers[name] == nil {
		h.writers[name] = &writer{first: at}
	}
	w := h.writers[name]
	w.last = at
	if kind == "wrote" {
		w.acks = append(w.acks, at)
		h.writes[fmt.Sprint("writes/", name, "/", number)] = at
	}
}

// lockFaults describes each time that the lock had two holders, or a token has not grown.
func (h *history) lockFaults() []string {
	h.mu.Lock()
	defer h.mu.Unlock()

	faults := slices.Clone(h.faults)
	var before hold
	for _, token := range slices.Sorted(maps.Keys(h.holds)) {
		next := h.holds[token]
		if !next.first.After(before.last) {
			faults = append(faults, fmt.Sprintf("%s has held the lock with token %d at %s, and %s with a lower one %v later",
				next.holder, token, next.first.Format(time.StampMilli), before.holder, before.last.Sub(next.first)))
		}
		before = next
	}
	return faults
}

// heldSince reports whether the lock has had a holder after a time.
func (h *history) heldSince(since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(h.holds)), func(one hold) bool { return one.last.After(since) })
}

// acknowledged returns the keys that the cluster must have.
func (h *history) acknowledged() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.writes))
}

// forget drops the writes that were acknowledged after a time: a restore loses them.
func (h *history) forget(after time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.writes, func(_ string, at time.Time) bool { return at.After(after) })
}

// runsWithin is more than the time between two attempts of a writer that runs.
const runsWithin = 3 * time.Second

// resumed returns how long after since each writer has had its first write acknowledged. It leaves
// out those that have ended by now or have started since. done is false while one has had none.
func (h *history) resumed(since, now time.Time) (delays map[string]time.Duration, done bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	delays, done = make(map[string]time.Duration), true
	for name, w := range h.writers {
		if now.Sub(w.last) > runsWithin || w.first.After(since) {
			continue
		}
		if i, _ := slices.BinarySearchFunc(w.acks, since, time.Time.Compare); i < len(w.acks) {
			delays[name] = w.acks[i].Sub(since)
		} else {
			done = false
		}
	}
	return delays, done && len(delays) > 0
}

// longestPause returns the longest time after since in which no write of any writer was acknowledged.
func (h *history) longestPause(since time.Time) (longest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()

	var all []time.Time
	for _, w := range h.writers {
		all = append(all, w.acks...)
	}
	slices.SortFunc(all, time.Time.Compare)

	for _, at := range all {
		if at.After(since) {
			longest, since = max(longest, at.Sub(since)), at
		}
	}
	return longest
}

func historyOf(reports string) *history {
	h := newHistory()
	for report := range strings.SplitSeq(reports, ",") {
		h.add(report)
	}
	return h
}

func TestHistoryFindsTwoHolders(t *testing.T) {
	for reports, want := range map[string]int{
		"a holds 1 10, a holds 1 20, b holds 2 21": 0,
		"a holds 1 10, b holds 2 15, a holds 1 20": 1,
		"a holds 2 10, b holds 1 20":               1,
		"a holds 1 10, b holds 1 20":               1,
		"a holds":                                  1,
	} {
		if faults := historyOf(reports).lockFaults(); len(faults) != want {
			t.Errorf("%s: %q, want %d faults", reports, faults, want)
		}
	}
}

func TestHistoryMeasuresWrites(t *testing.T) {
	h := historyOf("a wrote 0 10, b wrote 0 15, b failed 1 30, a wrote 1 50")
	since, now := time.Unix(0, 20), time.Unix(0, 100)
	if _, done := h.resumed(since, now); done {
		t.Error("writes have resumed, although b has had none")
	}

	h.add("b wrote 2 60")
	if delays, done := h.resumed(since, now); !done || delays["a"] != 30 || delays["b"] != 40 {
		t.Errorf("the delays are %v, %v", delays, done)
	}
	if pause := h.longestPause(time.Unix(0, 0)); pause != 35 {
		t.Errorf("the longest pause is %v", pause)
	}

	h.forget(since)
	if keys := h.acknowledged(); len(keys) != 2 {
		t.Errorf("the keys are %q", keys)
	}
}
