package journal

import (
	"bytes"
	"context"
	"encoding/json"
	"math"
	"reflect"
	"time"
)

// Rehearsals says whether a journal's function runs on a copy of the state, to check that a replay
// gives the owner's state and results.
type Rehearsals int

const (
	// RehearseInChecks keeps the rehearsals for Check while Record is on, and otherwise has none.
	RehearseInChecks Rehearsals = iota
	// RehearseOnce also runs each rehearsal when it is due, with one replay.
	RehearseOnce
	// RehearseNever is for a function that must not run again in a check either.
	RehearseNever
)

const (
	// An owner rehearses after 4 and 16 events, and whenever it falls idle within its firstEvents.
	// It also does so before snapshots, with pauses that grow by the same factor.
	rehearsalFactor, firstEvents         = 4, 64
	minRehearsalPause, maxRehearsalPause = time.Second, time.Hour

	// Events wait for a rehearsal, so there is none if the function would take longer than this.
	maxRehearsalTime = 100 * time.Millisecond
	// The most bytes of a journal that are rehearsed between events, and before a snapshot.
	maxEarlyRehearsal, maxRehearsal = 64 << 10, 4 << 20

	// maxReplays is for a thorough rehearsal of an owner's first events.
	maxReplays = 32
	// maxResults bounds the bytes of the results that wait for a rehearsal.
	maxResults, resultOverhead = 64 << 10, 24
)

// schedule says when an owner rehearses.
type schedule struct {
	events    int // that the owner has applied
	rehearsed int // how many of them it had at the last early rehearsal
	pause     time.Duration
	next      time.Time
	over      bool // there are no more rehearsals
}

// takeEarly reports whether a rehearsal between events is due, and counts it.
func (s *schedule) takeEarly() bool {
	at := rehearsalFactor * max(s.rehearsed, 1)
	if s.events < at || at >= firstEvents {
		return false
	}
	s.rehearsed = s.events
	return true
}

// takeRehearsal is takeEarly for a rehearsal before a snapshot. All shards of a set have the same
// function, so they share a budget.
func (j *Journal[State, Event]) takeRehearsal() bool {
	s, now := &j.schedule, time.Now()
	if now.Before(s.next) || !j.mayRehearse(maxRehearsal) || !j.host.Budget.rehearsals.take(j.replaySize(), rehearsalRate, rehearsalBurst) {
		return false
	}

	s.pause = min(max(rehearsalFactor*s.pause, minRehearsalPause), maxRehearsalPause)
	s.next = now.Add(s.pause)
	return true
}

// keep adds a result. It leaves the earlier ones as they are, because rehearsals share them.
func (t *tail) keep(result []byte) {
	if t.resultBytes > maxResults {
		t.results, t.resultBytes = nil, 0
	}
	t.results, t.resultBytes = append(t.results, result), t.resultBytes+len(result)+resultOverhead
}

// rehearseBefore rehearses if that is due before a batch is written. Right after a write, the
// function would run while the callers look at what it has left in their variables.
func (j *Journal[State, Event]) rehearseBefore(batch []*pending[Event]) {
	if j.schedule.over || !j.tail.unsaved {
		return
	}

	size := len(batch)
	for _, p := range batch {
		size += p.size()
	}

	switch {
	case j.schedule.takeEarly():
		j.rehearse(maxEarlyRehearsal)
	case j.log.isSnapshotDueAfter(1, size) && j.takeRehearsal():
		j.rehearse(maxRehearsal)
	}
}

// rehearseWithinBudget always rehearses an owner's first events, and later ones rarely.
func (j *Journal[State, Event]) rehearseWithinBudget() {
	if j.schedule.events < firstEvents || j.takeRehearsal() {
		j.rehearse(maxRehearsal)
	}
}

// storedState returns the snapshot without its receipts.
func (j *Journal[State, Event]) storedState() []byte {
	state, _, _ := bytes.Cut(j.log.snapshot, []byte("\n#"))
	return state
}

// replaySize returns the bytes that a rehearsal decodes.
func (j *Journal[State, Event]) replaySize() int { return len(j.storedState()) + j.log.recordBytes }

// mayRehearse reports whether there are events to rehearse, quickly and within limit bytes.
func (j *Journal[State, Event]) mayRehearse(limit int) bool {
	return !j.schedule.over && !j.crowded && j.tail.unsaved && j.tail.took+j.encodeTime <= maxRehearsalTime && j.replaySize() <= limit
}

// rehearse takes a rehearsal of the stored journal, unless that has more than limit bytes. It keeps it
// for Check, runs it, or both.
func (j *Journal[State, Event]) rehearse(limit int) {
	if !j.mayRehearse(limit) {
		return
	}

	live, err := j.encodeState(j.state, true)
	if err != nil { // the snapshot reports that
		return
	}
	r := rehearsal[State, Event]{
		apply:      j.apply,
		resultType: j.options.Result,
		hasMaps:    j.hasMaps,
		snapshot:   j.storedState(),
		records:    j.log.records,
		live:       live.data,
		loss:       live.loss,
		results:    j.tail.results,
	}

	if j.recording != nil {
		j.keepForCheck(r)
	}
	if j.host.Rehearsals == RehearseOnce {
		j.runNow(r, live)
	}
}

// keepForCheck adds a rehearsal to the recording. It does not refer to the journal, which may end.
func (j *Journal[State, Event]) keepForCheck(r rehearsal[State, Event]) {
	shard := Host{Set: j.host.Set, Index: j.host.Index}
	isFirst := j.schedule.events < firstEvents

	j.recording.keep(keptRehearsal{
		set:   j.host.Set,
		bytes: len(j.log.snapshot) + j.log.recordBytes + len(r.live) + j.tail.resultBytes + snapshotOverhead,
		run: func(thorough bool) Report {
			replays := 1
			if thorough && isFirst && r.hasMaps {
				replays = maxReplays
			}
			found, _ := untilLost(context.Background(), func() (Report, error) { return r.run(context.Background(), replays), nil })
			return shard.reportOf(found.Kind, found.Text)
		},
	})
}

// runNow runs a rehearsal of the live state. It reports a difference, and then saves that state, so
// that no further replay changes it.
func (j *Journal[State, Event]) runNow(r rehearsal[State, Event], live encodedState[State]) {
	found, _ := untilLost(j.host.Context, func() (Report, error) { return r.run(j.host.Context, 1), nil })
	j.undoChanges(live)

	j.schedule.over, j.replayDiffers = found.Kind != "", found.Kind == ReplayDiffers
	if found.Kind != "" {
		j.report(found.Kind, found.Text)
		j.save(math.MaxInt)
	}
}

// undoChanges follows rehearsals. A function can put a value from outside into each state, such as a
// map that the program has filled. Then a rehearsal changes the live state, too, and the owner
// continues with the copy from before.
func (j *Journal[State, Event]) undoChanges(before encodedState[State]) {
	state := j.state
	same, _ := untilLost(j.host.Context, func() (bool, error) {
		after, err := json.Marshal(state)
		return err == nil && compareJSON("state", reflect.TypeFor[State](), before.data, after) == nil, nil
	})

	if !same && j.host.Context.Err() == nil {
		makeMap(before.decoded)
		j.setState(before.decoded)
	}
}
