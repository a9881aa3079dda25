package journal

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// rehearsal is a stored journal, and what its owner has made of it.
type rehearsal[State, Event any] struct {
	apply      Apply[State, Event]
	resultType reflect.Type
	hasMaps    bool

	snapshot []byte // without receipts
	records  [][]byte

	live    []byte   // the JSON of the owner's state
	loss    loss     // of that
	results [][]byte // of the last events
}

// run returns what is wrong, or the zero Report. When ctx ends or it takes too long, it applies no
// further event.
func (r rehearsal[State, Event]) run(ctx context.Context, replays int) Report {
	ctx, cancel := context.WithTimeout(ctx, 2*maxRehearsalTime)
	defer cancel()

	events := eventsOf(r.records)
	affordable := maxRehearsal / len(r.live) // passes over the state

	for range max(min(replays, affordable, maxReplays*firstEvents/max(len(events), 1)), 1) {
		d, err := r.replay(ctx, events, r.apply)
		if err != nil {
			return Report{Kind: ReplayDiffers, Text: fmt.Sprintf("a replay fails at an event that was acknowledged: %.200v", err)}
		}
		if d != nil {
			cause := d.cause(r.hasMaps, slices.Concat(r.records, [][]byte{r.snapshot, r.live}), time.Now())
			return Report{Kind: ReplayDiffers, Text: fmt.Sprintf("a replay differs at %s; the likely cause is %s", d.path, cause)}
		}
	}

	if l := r.loss; l.text != "" && !l.severe && len(events) <= affordable {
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

	if d := compareJSON("state", reflect.TypeFor[State](), r.live, jsonOf(reflect.ValueOf(state))); d != nil {
		return d, nil
	}
	return inResult, nil
}
