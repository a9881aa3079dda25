package journal

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"

	"github.com/kith-go/kith/internal/mutation"
)

// Apply changes a state by one event. It returns the JSON of the result, nil if there is none.
type Apply[State, Event any] func(*State, Event) []byte

// storedEvent is a line of a record.
type storedEvent struct {
	record, line int // from 0, and from 1
	text         []byte
}

// eventsOf returns the lines of records that are not empty.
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

// replayResult is a journal after a replay.
type replayResult[State any] struct {
	state    *State
	receipts []*receipt
	differs  string // describes the first results that contradict their checksum, "" if none do
}

// replay applies the first records of a stored journal to its snapshot. Errors are ErrUnreadable.
func (apply Apply[State, Event]) replay(k keys, c contents, records int, results resultKind, hangs *Hangs) (none replayResult[State], _ error) {
	var state *State
	snapshot, receipts, err := cutReceipts(c.snapshot)
	if err == nil {
		state, err = decodeState[State](snapshot)
	}
	if err != nil {
		return none, unreadable(k.chunk(c.head.generation, 0), fmt.Errorf("decode the snapshot: %w", err))
	}

	events, sums := eventsOf(c.records[:records]), make([]checksum, records)
	failed, err := hangs.watch(len(events), func(i int) error {
		l, data, err := cutLabel(events[i].text)
		if err != nil {
			return err
		}

		result, err := apply.encoded(state, data)
		sums[events[i].record] = results.add(sums[events[i].record], result)
		if l.id != "" && !mutation.Bug(mutation.JournalForgetsRequests) {
			receipts = append(receipts, &receipt{l, result})
		}
		return err
	})
	if err != nil {
		e := events[failed]
		err = fmt.Errorf("event on line %d: %w (event %d of `kith shards journal show`)", e.line, err, failed+1)
		return none, unreadable(k.record(c.head.generation, e.record), err)
	}

	r := replayResult[State]{state: state, receipts: receipts}
	for n, sum := range sums {
		if results != noResults && n+1 < len(c.records) && sum.contradicts(c.records[n+1]) {
			r.differs = otherResults(len(eventsOf(c.records[:n]))+1, len(eventsOf(c.records[:n+1])))
			break
		}
	}
	return r, nil
}

// decodeState returns the state of a snapshot without receipts, or a new state if that is empty.
func decodeState[State any](snapshot []byte) (state *State, err error) {
	state = new(State)
	if len(snapshot) > 0 {
		err = protect(func() error { return decode(snapshot, state) })
	}
	makeMap(state)
	return state, err
}

// makeMap replaces a state that is a nil map by an empty one.
func makeMap[State any](state *State) {
	if v := reflect.ValueOf(state).Elem(); v.Kind() == reflect.Map && v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
}

// encoded decodes an event and applies it.
func (apply Apply[State, Event]) encoded(state *State, data []byte) (result []byte, _ error) {
	var event Event
	if err := decode(data, &event); err != nil {
		return nil, err
	}
	return apply(state, event), nil
}

// replayed replays the log's snapshot and its first records. If the results differ, the writer reports
// that after its current work.
func (j *Journal[State, Event]) replayed(records int) (*State, []*receipt, error) {
	r, err := j.apply.replay(j.log.keys, j.log.contents, records, j.results, j.host.Hangs)
	if r.differs != "" {
		j.mu.Lock()
		defer j.mu.Unlock()

		j.tasks = append(j.tasks, func() {
			j.tail.differs = true
			j.report(j.host.Rehearsals.replayKind(), r.differs)
		})
	}
	return r.state, r.receipts, err
}

// rebuild is replayed for the state alone.
func (j *Journal[State, Event]) rebuild(records int) (*State, error) {
	state, _, err := j.replayed(records)
	return state, err
}

// copyState returns a copy of the live state. It replays events only if JSON cannot carry the state,
// because a replay may differ from what was acknowledged.
func (j *Journal[State, Event]) copyState() (*State, error) {
	if len(j.log.records) > 0 {
		if e, err := j.encodeExactly(); err == nil && !j.prefersEvents(e.loss) {
			makeMap(e.decoded)
			return e.decoded, nil
		}
	}
	return j.rebuild(len(j.log.records))
}

// applyTo returns a state from newState, with the events of a batch. It rejects those at which the
// function fails, and leaves them out.
func (j *Journal[State, Event]) applyTo(newState func() (*State, error), batch []*pending[Event]) (*State, error) {
	for {
		state, err := newState()
		if err != nil {
			return nil, err
		}

		if j.applyAll(batch, func(p *pending[Event]) ([]byte, error) { return j.apply.encoded(state, p.data) }) {
			return state, nil
		}
	}
}

// applyAll calls apply for the events of a batch that are not rejected, and keeps their results. If
// that fails, it rejects the event and returns false. The state must not be used then.
func (j *Journal[State, Event]) applyAll(batch []*pending[Event], apply func(*pending[Event]) ([]byte, error)) bool {
	batch = accepted(batch)
	results := make([][]byte, len(batch))
	failed, err := j.host.Hangs.watch(len(batch), func(i int) (err error) {
		results[i], err = apply(batch[i])
		return err
	})
	if err != nil {
		batch[failed].rejected = err
		return false
	}

	for i, p := range batch {
		p.result = results[i]
	}
	return true
}

// accepted returns the events of a batch that are not rejected.
func accepted[Event any](batch []*pending[Event]) []*pending[Event] {
	return slices.DeleteFunc(slices.Clone(batch), (*pending[Event]).isRejected)
}

func (p *pending[Event]) isRejected() bool { return p.rejected != nil }
