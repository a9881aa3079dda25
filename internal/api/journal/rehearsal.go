package journal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// Rehearsals says how an owner checks that a replay of its journal gives its own state and results.
type Rehearsals int

const (
	// RehearseOnce replays the events once in each rehearsal.
	RehearseOnce Rehearsals = iota
	// RehearseNever is for a function that must not run again on the same owner.
	RehearseNever
	// RehearseOften is for simulations. It replays the first events many times, because a small map
	// often has the same order twice. It also rehearses them when the shard drains.
	RehearseOften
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

	// The limits of RehearseOften.
	maxReplays, maxReplayedEvents = 32, 256
	// maxResults bounds the bytes of the results that wait for a rehearsal.
	maxResults, resultOverhead = 64 << 10, 24
)

// schedule says when an owner rehearses.
type schedule struct {
	events    int // that the owner has applied
	rehearsed int // how many of them it had at the last early rehearsal
	pause     time.Duration
	next      time.Time
	over      bool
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

// isThorough reports whether these are the first events of an owner in a simulation.
func (j *Journal[State, Event]) isThorough() bool {
	return j.host.Rehearsals == RehearseOften && j.schedule.events < firstEvents
}

// replays returns how often a rehearsal replays the events if it has the time.
func (j *Journal[State, Event]) replays() int {
	if j.isThorough() && j.hasMaps {
		return maxReplays
	}
	return 1
}

// tail is what an owner knows about the events since the snapshot.
type tail struct {
	unsaved     bool          // it has added events, whose snapshot is still to be written
	took        time.Duration // to apply them
	results     [][]byte      // of the last ones
	resultBytes int
}

func (t *tail) add(result []byte) {
	if t.unsaved = true; t.resultBytes > maxResults {
		t.results, t.resultBytes = t.results[:0], 0
	}
	t.results, t.resultBytes = append(t.results, result), t.resultBytes+len(result)+resultOverhead
}

// rehearseBefore rehearses if that is due before a batch is written. Right after a write, the
// function would run while the callers look at what it has left in their variables.
func (j *Journal[State, Event]) rehearseBefore(batch []*pending[Event]) {
	size := len(batch)
	for _, p := range batch {
		size += p.size()
	}

	switch {
	case !j.tail.unsaved:
	case j.schedule.takeEarly():
		j.rehearse(maxEarlyRehearsal, 1)
	case j.log.isSnapshotDueAfter(1, size) && j.takeRehearsal():
		j.rehearse(maxRehearsal, 1)
	}
}

// rehearseWithinBudget always rehearses an owner's first events, and later ones rarely.
func (j *Journal[State, Event]) rehearseWithinBudget() {
	if j.schedule.events < firstEvents || j.takeRehearsal() {
		j.rehearse(maxRehearsal, j.replays())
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

// rehearse replays the stored journal up to so many times, unless it has more than limit bytes. It
// reports a difference, and then saves the live state, so that no further replay changes it.
func (j *Journal[State, Event]) rehearse(limit, replays int) {
	if !j.mayRehearse(limit) {
		return
	}

	began := time.Now()
	live, err := j.encodeState(true)
	if err != nil { // the snapshot reports that
		return
	}

	ctx, cancel := context.WithDeadline(j.host.Context, began.Add(2*maxRehearsalTime))
	defer cancel()
	r := rehearsal[State, Event]{
		apply:      j.apply,
		resultType: j.options.Result,
		hasMaps:    j.hasMaps,
		snapshot:   j.storedState(),
		records:    j.log.records,
		live:       live,
		results:    j.tail.results,
	}

	found, _ := untilLost(j.host.Context, func() (Report, error) { return r.run(ctx, replays), nil })
	j.schedule.over, j.replayDiffers = found.Kind != "", found.Kind == ReplayDiffers
	if found.Kind != "" {
		j.report(found.Kind, found.Text)
		j.save()
	}
}

// rehearsal is a stored journal, and what its owner has made of it.
type rehearsal[State, Event any] struct {
	apply      Apply[State, Event]
	resultType reflect.Type
	hasMaps    bool

	snapshot []byte // without receipts
	records  [][]byte

	live    encodedState[State]
	results [][]byte // of the last events
}

// run returns what is wrong, or the zero Report. When ctx ends, it applies no further event.
func (r rehearsal[State, Event]) run(ctx context.Context, replays int) Report {
	events := eventsOf(r.records)
	affordable := maxRehearsal / len(r.live.data) // passes over the state

	for range max(min(replays, affordable, maxReplayedEvents/max(len(events), 1)), 1) {
		d, err := r.replay(ctx, events, r.apply)
		if err != nil {
			return Report{Kind: ReplayDiffers, Text: fmt.Sprintf("a replay fails at an event that was acknowledged: %.200v", err)}
		}
		if d != nil {
			cause := d.cause(r.hasMaps, slices.Concat(r.records, [][]byte{r.snapshot, r.live.data}), time.Now())
			return Report{Kind: ReplayDiffers, Text: fmt.Sprintf("a replay differs at %s; the likely cause is %s", d.path, cause)}
		}
	}

	if l := r.live.loss; l.text != "" && !l.severe && len(events) <= affordable {
		if d, err := r.replay(ctx, events, r.applyAfterSnapshot); d != nil || err != nil {
			return Report{Kind: SnapshotDiffers, Text: l.text + ", and that changes what later events do"}
		}
	}
	return Report{}
}

// applyAfterSnapshot applies an event as if a snapshot had preceded it.
func (r rehearsal[State, Event]) applyAfterSnapshot(state *State, event Event) []byte {
	if _, decoded, err := encode(state); err == nil {
		*state = decoded
		makeMap(state)
	}
	return r.apply(state, event)
}

var errOutOfTime = errors.New("the rehearsal takes too long")

// replay returns the first difference in the state, or else in a result, or how the function has
// failed.
func (r rehearsal[State, Event]) replay(ctx context.Context, events []storedEvent, apply Apply[State, Event]) (*difference, error) {
	state, err := decodeState[State](r.snapshot)
	if err != nil {
		return nil, err
	}

	var inResult *difference
	_, err = new(Hangs).watch(len(events), func(i int) error {
		if ctx.Err() != nil {
			return errOutOfTime
		}

		_, data, _ := cutLabel(events[i].text) // it was applied before
		result, err := apply.encoded(state, data)
		if kept := i - len(events) + len(r.results); kept >= 0 && inResult == nil {
			inResult = compareJSON("result", r.resultType, r.results[kept], result)
		}
		return err
	})
	switch {
	case err == errOutOfTime:
		return inResult, nil
	case err != nil:
		return nil, err
	}

	if d := compareJSON("state", reflect.TypeFor[State](), r.live.data, jsonOf(reflect.ValueOf(state))); d != nil {
		return d, nil
	}
	return inResult, nil
}
