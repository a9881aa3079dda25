package journal

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/kv"
)

// MaxEvent limits an encoded event, in bytes. One transaction must be able to read it and the head.
const MaxEvent = 1_000_000

// Journal is shard.Journal, which documents it. Its errors are *outcome.Error without an operation
// and a name.
type Journal[State, Event any] struct {
	host  Host
	apply func(*State, Event)

	// Only the writer changes the state, so it reads it without the lock.
	stateMu sync.RWMutex
	state   *State

	mu      sync.Mutex // guards the next two fields
	queue   []*pending[Event]
	writing bool // the writer runs

	// These belong to the writer.
	log      *log
	crowded  bool // a snapshot is due, and does not fit into the quota
	postpone int  // no snapshot is tried with fewer records
}

// pending is an event whose Append waits.
type pending[Event any] struct {
	data     []byte
	event    Event      // decoded from data
	rejected error      // how the function has failed at it; belongs to the writer
	done     chan error // has room for the result
}

// Open is shard.OpenJournal.
func Open[State, Event any](ctx context.Context, host Host, apply func(*State, Event)) (*Journal[State, Event], error) {
	err := checkType("state", reflect.TypeFor[State]())
	if err == nil {
		err = checkType("event", reflect.TypeFor[Event]())
	}
	if err == nil {
		err = host.Guard.claim()
	}
	if err != nil {
		return nil, refused(fmt.Errorf("%w: %w", outcome.ErrInvalid, err))
	}

	j := &Journal[State, Event]{host: host, apply: apply}
	if err := j.load(ctx); err != nil {
		host.Guard.unclaim()
		return nil, refused(err)
	}

	if j.log.garbage || j.log.isSnapshotDue() { // the former owner was interrupted
		j.writing = true
		if !host.Guard.start(j.run) {
			return nil, lost(host.Context)
		}
	}
	return j, nil
}

// load reads the log and builds the state.
func (j *Journal[State, Event]) load(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(j.host.Context, cancel)()

	if j.log, err = readLog(ctx, j.host); err == nil {
		j.state, err = j.replay(len(j.log.records))
	}
	if j.host.Context.Err() != nil { // then the next owner may have changed the keys meanwhile
		return lost(j.host.Context)
	}
	return err
}

// Read is shard.Journal.Read.
func (j *Journal[State, Event]) Read(fn func(*State)) {
	j.stateMu.RLock()
	defer j.stateMu.RUnlock()

	fn(j.state)
}

// Append is shard.Journal.Append.
func (j *Journal[State, Event]) Append(ctx context.Context, event Event) error {
	err := j.submit(ctx, event)

	// A write and the context of a handler end with the shard, but report only its cause.
	if err != nil && j.host.Context.Err() != nil && !errors.Is(err, kv.ErrNotHeld) {
		return outcome.AtLeast(lost(j.host.Context), outcome.Of(err))
	}
	return err
}

// submit passes an event to the writer, and waits for its result.
func (j *Journal[State, Event]) submit(ctx context.Context, event Event) error {
	if j.host.Context.Err() != nil {
		return lost(j.host.Context)
	}
	if ctx.Err() != nil {
		return refused(context.Cause(ctx))
	}

	data, decoded, err := encode(&event)
	if err != nil {
		return refused(fmt.Errorf("%w: encode the event: %w", outcome.ErrInvalid, err))
	}
	if len(data) > MaxEvent {
		return refused(fmt.Errorf("%w: an event of %d bytes, the limit is %d", outcome.ErrTooLarge, len(data), MaxEvent))
	}

	p := &pending[Event]{data: data, event: decoded, done: make(chan error, 1)}
	if !j.enqueue(p) {
		return lost(j.host.Context)
	}

	select {
	case err := <-p.done:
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

	i := slices.Index(j.queue, p)
	if i >= 0 {
		j.queue = slices.Delete(j.queue, i, i+1)
	}
	return i >= 0
}
