package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
)

// MaxEvent limits an encoded event, in bytes.
const MaxEvent = 1_000_000

// Journal implements shard.Journal and shard.Machine, which document it. Its errors are
// *outcome.Error without an operation and a name.
type Journal[State, Event any] struct {
	host    Host
	apply   Apply[State, Event]
	changed chan struct{}
	readers sync.Map // of reader, by name

	// The writer changes the state only while the gate is closed. Readers then use the view or, if
	// there is none, wait.
	gate  gate
	state *State
	view  *view[State] // may be nil

	// inDoubt means that a caller has stopped waiting for the current batch. It may read the state to
	// learn the outcome, so readers wait. The flag changes only under mu.
	inDoubt atomic.Bool

	mu      sync.Mutex // guards the next three fields
	queue   []*pending[Event]
	order   fair.Order
	writing bool // the writer runs

	// These belong to the writer.
	log      *log
	text     []byte // the JSON of the state before the current batch; nil if there is none
	requests *requests
	batches  int      // that this owner has stored
	crowded  bool     // a snapshot is due, and does not fit into the quota
	postpone int      // no snapshot is tried with fewer records
	reports  []Report // that are not stored yet
}

// pending is an event whose caller waits.
type pending[Event any] struct {
	queued  time.Time
	started time.Time // when the writer took it; guarded by Journal.mu
	data    []byte
	event   Event // decoded from data
	request Request
	done    chan error // has room for the answer

	// These belong to the writer until it has answered.
	label    label
	used     bool // the function has seen event, and may have changed it
	result   Result
	rejected error // how the function has failed at the event, or why it has no room
	answered bool
}

// size returns the bytes of the event and its label.
func (p *pending[Event]) size() int {
	if p.request.ID == "" {
		return len(p.data)
	}
	return maxLabel + len(p.request.ID) + len(p.data)
}

// answer ends the wait of the caller. Only the first answer counts.
func (p *pending[Event]) answer(err error) {
	if !p.answered {
		p.answered = true
		p.done <- err
	}
}

// Open is shard.OpenJournal and shard.OpenMachine.
func Open[State, Event any](ctx context.Context, host Host, apply Apply[State, Event], keep Retention) (*Journal[State, Event], error) {
	err := cmp.Or(CheckType[State]("state"), CheckType[Event]("event"))
	if err == nil {
		err = host.Guard.claim()
	}
	if err != nil {
		return nil, refused(err)
	}

	j := &Journal[State, Event]{host: host, apply: apply, changed: make(chan struct{}, 1), view: newView[State]()}
	if err := j.load(ctx, keep); err != nil {
		host.Guard.unclaim()
		return nil, refused(err)
	}

	if j.log.revision != 0 {
		wakeup.Signal(j.changed)
	}

	if !j.log.hasEvents() {
		j.view.publish(j.text, true)
	}

	writer := j.run
	switch {
	case j.log.hasEvents():
		j.gate.close(context.Background())
		writer = func() { j.saveReplayed(); j.run() }
	case !j.log.garbage && !j.log.isSnapshotDue(): // the former owner has left no work
		return j, nil
	}

	j.writing = true
	if !host.Guard.start(writer) {
		return nil, lost(host.Context)
	}
	return j, nil
}

// load reads the log and builds the state.
func (j *Journal[State, Event]) load(ctx context.Context, keep Retention) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(j.host.Context, cancel)()

	opened := time.Now()
	if j.log, err = readLog(ctx, j.host); err == nil {
		err = j.host.Hangs.load(j.log, func() error {
			l, err := j.apply.load(j.log.keys, j.log.contents, j.host.Hangs)
			j.state, j.text, j.requests = l.state, l.text, newRequests(keep, l.receipts, opened)
			return err
		})
	}
	if j.host.Context.Err() != nil { // then the next owner may have changed the keys meanwhile
		return lost(j.host.Context)
	}
	return err
}

// Read is shard.Journal.Read.
func (j *Journal[State, Event]) Read(fn func(*State)) { j.read(context.Background(), fn) }

// read is Read that returns false, without calling fn, if ctx ends while it waits.
func (j *Journal[State, Event]) read(ctx context.Context, fn func(*State)) bool {
	if !j.gate.tryEnter() {
		if !j.inDoubt.Load() && j.view.read(ctx, fn) {
			return true
		}
		if !j.gate.enter(ctx) {
			return false
		}
	}
	defer j.gate.leave()

	fn(j.state)
	return true
}

// Changed is shard.Machine.Changed.
func (j *Journal[State, Event]) Changed() <-chan struct{} { return j.changed }

// ErrNoResult is shard.ErrNoResult.
var ErrNoResult = errors.New("shard: the event is applied, but its result was not kept, or cannot be encoded as JSON")

// Do is Append for a caller that needs the result.
func (j *Journal[State, Event]) Do(ctx context.Context, event Event, r Request) ([]byte, error) {
	result, err := j.Append(ctx, event, r)
	switch {
	case result.Err != nil:
		err = &outcome.Error{Outcome: outcome.Done, Err: fmt.Errorf("%w: %w", ErrNoResult, result.Err)}
	case err == nil && len(result.JSON) == 0:
		err = &outcome.Error{Outcome: outcome.Done, Err: ErrNoResult}
	}
	return result.JSON, err
}

// Append is shard.Journal.Append. It returns the result of the event, or the result of the first
// event with the same request ID. The result is read-only.
func (j *Journal[State, Event]) Append(ctx context.Context, event Event, r Request) (Result, error) {
	p := &pending[Event]{request: r, queued: time.Now(), done: make(chan error, 1)}
	err := j.submit(ctx, p, event)
	if err == nil {
		return p.result, nil
	}

	// When the shard ends, a write or a handler fails with only the cause of the shard's context.
	// Report kv.ErrNotHeld as well.
	if j.host.Context.Err() != nil && !errors.Is(err, kv.ErrNotHeld) {
		err = outcome.AtLeast(lost(j.host.Context), outcome.Of(err))
	}
	return Result{}, err
}

// submit passes an event to the writer, and waits for its answer.
func (j *Journal[State, Event]) submit(ctx context.Context, p *pending[Event], event Event) (err error) {
	if j.host.Context.Err() != nil {
		return lost(j.host.Context)
	}
	if ctx.Err() != nil {
		return refused(context.Cause(ctx))
	}

	if p.data, p.event, err = EncodeEvent(event); err != nil {
		return refused(err)
	}
	if !j.enqueue(p) {
		return lost(j.host.Context)
	}

	select {
	case err := <-p.done:
		j.mu.Lock()
		j.order.Answered(p.queued, p.started, time.Now())
		j.mu.Unlock()
		return err
	case <-ctx.Done():
	}

	switch {
	case j.withdraw(p):
		return refused(context.Cause(ctx))
	case len(p.done) > 0:
		return <-p.done
	}
	return &outcome.Error{Outcome: outcome.Unknown, Err: context.Cause(ctx)}
}

// enqueue passes an event to the writer, which it starts if necessary. It returns false if the shard
// has ended.
func (j *Journal[State, Event]) enqueue(p *pending[Event]) bool {
	j.mu.Lock()
	defer j.mu.Unlock()

	if j.writing = j.writing || j.host.Guard.start(j.run); j.writing {
		j.queue = append(j.queue, p)
	}
	return j.writing
}

// withdraw removes an event from the queue. It returns false if the writer has taken it.
func (j *Journal[State, Event]) withdraw(p *pending[Event]) bool {
	j.mu.Lock()
	defer j.mu.Unlock()

	j.order.GaveUp(p.queued, p.started, time.Now())
	i := slices.Index(j.queue, p)
	if i >= 0 {
		j.queue = slices.Delete(j.queue, i, i+1)
	} else if len(p.done) == 0 {
		j.inDoubt.Store(true)
	}
	return i >= 0
}
