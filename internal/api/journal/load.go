package journal

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/mutation"
)

// Apply changes a state by one event. The event takes effect whatever it returns.
type Apply[State, Event any] func(*State, Event) Result

// Result is the result of an event. The zero Result means that there is none.
type Result struct {
	JSON []byte
	Err  error // why there is no JSON; it is not stored
}

// ResultOf encodes the result of an event.
func ResultOf[T any](result T) Result {
	e, err := lossless.Encode(lossless.ByPointer, "result", &result)
	if err != nil {
		return Result{Err: err}
	}
	return Result{JSON: e.Data}
}

// encoded decodes an event and applies it.
func (apply Apply[State, Event]) encoded(state *State, data []byte) (Result, error) {
	var event Event
	if err := lossless.DecodeKnown(data, &event); err != nil {
		return Result{}, err
	}
	return apply(state, event), nil
}

// loaded is a stored journal after decoding.
type loaded[State any] struct {
	state    *State
	text     []byte // the stored JSON of state; nil if the journal has events
	receipts []*receipt
}

// load decodes a journal. It calls apply only if the journal has events. Errors are ErrUnreadable.
func (apply Apply[State, Event]) load(k keys, c contents, hangs *Hangs) (l loaded[State], err error) {
	key := k.chunk(c.head.generation, 0) // the last one that has changed the text
	if l.text, l.receipts, err = cutReceipts(c.snapshot); err != nil {
		return l, unreadable(key, err)
	}

	if len(c.records) > 0 && !c.hasEvents() {
		text, receipts, applied := applyRecords(l.text, c.records)
		if applied < len(c.records) {
			return l, unreadable(k.record(c.head.generation, applied), errPatch)
		}
		if !mutation.Bug(mutation.JournalForgetsRequests) {
			l.receipts = append(l.receipts, receipts...)
		}
		l.text, key = text, k.record(c.head.generation, applied-1)
	}

	if l.state, err = decodeState[State](l.text); err != nil {
		return l, unreadable(key, fmt.Errorf("decode the state: %w", err))
	}
	if !c.hasEvents() {
		return l, nil
	}

	receipts, err := apply.replay(l.state, k, c, hangs)
	return loaded[State]{state: l.state, receipts: append(l.receipts, receipts...)}, err
}

// hasEvents reports whether the records have events instead of patches. Releases up to 0.12.0
// stored events, and an import can do so too.
func (c contents) hasEvents() bool {
	return len(c.records) > 0 && !c.head.patches && !slices.ContainsFunc(c.records, isPatch)
}

// replay applies the stored events to the state of their snapshot.
func (apply Apply[State, Event]) replay(state *State, k keys, c contents, hangs *Hangs) ([]*receipt, error) {
	var receipts []*receipt
	events := eventsOf(c.records)
	failed, err := hangs.watch(len(events), func(i int) error {
		l, data, err := cutLabel(events[i].text)
		if err != nil {
			return err
		}

		result, err := apply.encoded(state, data)
		if l.id != "" {
			receipts = append(receipts, &receipt{l, result.JSON})
		}
		return err
	})
	if err != nil {
		e := events[failed]
		err = fmt.Errorf("event on line %d: %w (event %d of `kith shards journal show`)", e.line, err, failed+1)
		return nil, unreadable(k.record(c.head.generation, e.record), err)
	}
	return receipts, nil
}

// storedEvent is a line of a record.
type storedEvent struct {
	record, line int // from 0, and from 1
	text         []byte
}

// eventsOf returns the lines of records that are not blank.
func eventsOf(records [][]byte) (events []storedEvent) {
	for n, record := range records {
		number := 0
		for line := range bytes.Lines(record) {
			if number++; len(bytes.TrimSpace(line)) > 0 {
				events = append(events, storedEvent{record: n, line: number, text: line})
			}
		}
	}
	return events
}
