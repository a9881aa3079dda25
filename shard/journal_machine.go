package shard

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
)

// Machine is a [Journal] whose events have results, and take effect once for each request ID.
// [OpenMachine] returns one. It is safe for concurrent use, and ends with its shard.
type Machine[State, Event, Result any] struct {
	name    string // SET/INDEX
	shard   Owned
	journal *journal.Journal[State, Event]
}

// MachineOption is an option of [OpenMachine].
type MachineOption func(*machineOptions)

type machineOptions struct {
	keep    journal.Retention
	invalid error
}

// KeepRequests makes a machine keep each request ID and its result for at least the time d. It keeps
// only the last n IDs of its shard, however. The default is five minutes and 10,000. Both must be
// positive.
//
// The IDs and results are part of each snapshot, and count towards the quota. If they take more than
// 256 * max(n, 10,000) bytes, the oldest IDs lose their results; see [ErrNoResult].
func KeepRequests(d time.Duration, n int) MachineOption {
	return func(o *machineOptions) {
		if o.keep = (journal.Retention{Time: d, Count: n}); d <= 0 || n <= 0 {
			o.invalid = fmt.Errorf("%w: KeepRequests(%v, %d): both must be positive", ErrInvalid, d, n)
		}
	}
}

// OpenMachine is [OpenJournal] for a function that returns a result, and blocks and fails in the
// same way. Either function can open a journal that the other has written.
//
// Result must follow the same rules as State and Event, so it cannot be an error: put a refusal into
// a field. Callers get a copy that was decoded from the result's JSON, so the result of apply may
// point into the state.
func OpenMachine[State, Event, Result any](ctx context.Context, s Owned, apply func(state *State, event Event) Result, options ...MachineOption) (*Machine[State, Event, Result], error) {
	var o machineOptions
	for _, option := range options {
		if option != nil {
			option(&o)
		}
	}
	if err := cmp.Or(o.invalid, journal.CheckType[Result]("result")); err != nil {
		return nil, notDone(openOp, "", err)
	}

	j, err := openJournal(ctx, s, withEncodedResult(apply), o.keep)
	if err != nil {
		return nil, err
	}
	return &Machine[State, Event, Result]{name: j.name, shard: s, journal: j.journal}, nil
}

// withEncodedResult wraps apply so that it returns its result as JSON. It returns nil if apply is
// nil.
func withEncodedResult[State, Event, Result any](apply func(*State, Event) Result) journal.Apply[State, Event] {
	if apply == nil {
		return nil
	}
	return func(state *State, event Event) journal.Result { return journal.ResultOf(apply(state, event)) }
}

// Do applies an event, stores its effect, and returns the result. It blocks and fails as
// [Journal.Append] does. With a [RequestID] that the machine still has, it changes nothing and returns
// the first result. If JSON would change the result, the error is [ErrNoResult], and its outcome is
// done.
func (m *Machine[State, Event, Result]) Do(ctx context.Context, event Event, options ...DoOption) (result Result, _ error) {
	id, err := requestID(options)
	if err != nil {
		return result, notDone(appendOp, m.name, err)
	}

	data, err := m.journal.Do(ctx, event, journal.Request{ID: id})
	if err == nil {
		result, err = decodeResult[Result](data)
	}
	return result, outcome.With(appendOp, m.name, err, outcome.Done)
}

// Serve makes the machine answer [Do] and [Read] from any node. Call it in place of [Shard.Handle].
// An event with a field that Event lacks is refused as not done, so that an owner with an older
// release cannot drop a part of the event.
//
// The handler calls answers [Set.Call]. If calls is nil, the body of such a call is an event without
// a request ID, and the reply is its result. So do not read with Set.Call: in a roll-out, an owner
// that has passed nil would apply the query as an event.
//
// Serve does not block, and the shard's function can return its result. It fails only for a worker
// of package client without ShardOptions.Machines, with [ErrInvalid].
func (m *Machine[State, Event, Result]) Serve(calls transport.Handler) error {
	if calls == nil {
		calls = func(ctx context.Context, call transport.Message) (transport.Message, error) {
			return m.journal.Handle(ctx, journal.Request{}, call)
		}
	}
	return notDone("serve journal", m.name, m.shard.JournalHost().Serve(m.journal.Handle, calls))
}

// Read is [Journal.Read].
func (m *Machine[State, Event, Result]) Read(fn func(state *State)) { m.journal.Read(fn) }

// Changed returns a channel that has a value if events may have been applied or loaded since the
// last receive. It is for one goroutine that acts on the state, and is never closed.
func (m *Machine[State, Event, Result]) Changed() <-chan struct{} { return m.journal.Changed() }
