package journal

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/wakeup"
)

const (
	// After a snapshot that has not fitted, the writer rests for so many times its duration, so that
	// a full quota does not keep the cluster busy.
	restFactor, maxRest = 4, 5 * time.Second

	// maxYields is how often in a row the writer lets other goroutines run without getting an event.
	maxYields = 3
)

// run is the writer. It returns when there is nothing to do.
func (j *Journal[State, Event]) run() {
	var batch []*pending[Event]
	returned := false
	defer func() {
		if !returned {
			j.abandon(batch)
		}
	}()

	for expected := 0; ; {
		j.compact()
		j.gather(expected)
		if batch = j.take(); batch == nil {
			returned = true
			return
		}

		expected = j.write(batch)
	}
}

// abandon ends the journal when the user's code has ended the writer with runtime.Goexit.
func (j *Journal[State, Event]) abandon(batch []*pending[Event]) {
	j.log.giveUp(errors.New("the function has called runtime.Goexit"))

	for _, p := range batch {
		if len(p.done) == 0 {
			p.done <- outcome.AtLeast(lost(j.host.Context), outcome.Unknown)
		}
	}
	for batch := j.take(); batch != nil; batch = j.take() {
		for _, p := range batch {
			p.done <- lost(j.host.Context)
		}
	}
}

// gather lets the callers that were just answered run, as long as they return with events. Otherwise
// they would form two groups that take turns, and each write would have half as many events.
func (j *Journal[State, Event]) gather(expected int) {
	for queued, yields := j.queued(), 0; expected > 1 && queued < expected && yields < maxYields; {
		runtime.Gosched()

		yields++
		if now := j.queued(); now > queued {
			queued, yields = now, 0
		}
	}
}

func (j *Journal[State, Event]) queued() int {
	j.mu.Lock()
	defer j.mu.Unlock()

	return len(j.queue)
}

// take returns the next events, as many as fit into a record. If there are none, it returns nil, and
// the writer must return.
func (j *Journal[State, Event]) take() []*pending[Event] {
	j.mu.Lock()
	defer j.mu.Unlock()

	if len(j.queue) == 0 {
		j.queue, j.writing = nil, false
		return nil
	}

	n, size := 1, len(j.queue[0].data)
	for ; n < len(j.queue); n++ {
		if size += 1 + len(j.queue[n].data); size > j.log.recordLimit {
			break
		}
	}

	batch := j.queue[:n:n]
	j.queue = j.queue[n:]
	return batch
}

// write stores and applies a batch, and answers its callers. It returns the number of callers that
// are answered or wait.
func (j *Journal[State, Event]) write(batch []*pending[Event]) (callers int) {
	began := time.Now()

	var err error
	if !j.crowded {
		err = j.writeRecord(batch)
	}
	if errors.Is(err, outcome.ErrTooLarge) && len(batch) > 1 { // value_bytes is low
		return j.write(batch[:len(batch)/2]) + j.write(batch[len(batch)/2:])
	}
	if j.crowded || errors.Is(err, outcome.ErrQuota) {
		err = j.writeSnapshot(batch, err)
	}

	callers = len(batch) + j.queued()
	for _, p := range batch {
		p.done <- j.result(p, err)
	}

	if errors.Is(err, outcome.ErrQuota) {
		wakeup.Sleep(j.host.Context, min(restFactor*time.Since(began), maxRest))
	}
	return callers
}

// result returns the result of an event whose batch was written with err.
func (j *Journal[State, Event]) result(p *pending[Event], err error) error {
	if p.rejected == nil {
		return err
	}

	if panicked, ok := errors.AsType[*panicError](p.rejected); ok {
		j.log.report("the function of a journal has panicked", fmt.Errorf("%w\n%s", panicked, panicked.stack))
	}
	rejection := refused(fmt.Errorf("%w: apply the event: %w", outcome.ErrInvalid, p.rejected))
	if err != nil {
		return outcome.AtLeast(rejection, outcome.Of(err))
	}
	return rejection
}

// recordOf returns the record with the events of a batch that are not rejected.
func recordOf[Event any](batch []*pending[Event]) (record []byte) {
	if len(batch) == 1 && batch[0].rejected == nil {
		return batch[0].data
	}

	for _, p := range batch {
		if p.rejected == nil {
			record = append(append(record, p.data...), '\n')
		}
	}
	return slices.Clip(record[:max(len(record)-1, 0)])
}

// writeRecord stores a batch, and then applies it. It takes back the events at which the function
// panics, because no owner could load them.
func (j *Journal[State, Event]) writeRecord(batch []*pending[Event]) error {
	if err := j.log.append(recordOf(batch)); err != nil {
		return err
	}

	whole, err := j.applyRecord(batch)
	if whole {
		return nil
	}

	if err != nil { // the state stays damaged
		j.log.giveUp(err)
		return outcome.AtLeast(lost(j.host.Context), outcome.Unknown)
	}
	return outcome.AtLeast(j.log.amend(recordOf(batch)), outcome.Unknown)
}

// applyRecord applies the batch of the last record. If the function panics, it builds the state
// again without that event, before any reader sees it. That fails only if the function is not
// deterministic.
func (j *Journal[State, Event]) applyRecord(batch []*pending[Event]) (whole bool, _ error) {
	j.stateMu.Lock()
	defer j.stateMu.Unlock()

	whole = j.applyAll(batch, func(p *pending[Event]) error {
		return protect(func() error { j.apply(j.state, p.event); return nil })
	})
	if whole {
		return true, nil
	}

	state, err := j.replayWith(len(j.log.records)-1, batch)
	if err == nil {
		j.state = state
	}
	return false, err
}

// writeSnapshot is for a full quota. It applies a batch to a copy of the state, and stores that as a
// snapshot, which needs no room unless the state has grown. refusal is the error of the record, nil
// if none was tried.
func (j *Journal[State, Event]) writeSnapshot(batch []*pending[Event], refusal error) error {
	state, err := j.replayWith(len(j.log.records), batch)
	if err != nil {
		j.log.giveUp(err)
		return lost(j.host.Context)
	}

	snapshot, decoded, err := encode(state)
	if err != nil {
		if j.crowded = false; refusal == nil {
			return j.writeRecord(batch)
		}
		return refusal
	}

	err = j.replace(snapshot, &decoded)
	if record := recordOf(batch); j.crowded && j.stateBytes()-len(snapshot) > len(record)+recordOverhead {
		if err = j.log.append(record); err == nil { // it takes less room than it saves the snapshot
			j.setState(state)
		}
	}
	return err
}

func (j *Journal[State, Event]) setState(state *State) {
	j.stateMu.Lock()
	defer j.stateMu.Unlock()

	j.state = state
}

// stateBytes returns the size of a snapshot of the state.
func (j *Journal[State, Event]) stateBytes() int {
	snapshot, _, _ := encode(j.state)
	return len(snapshot)
}

// compact replaces the records by a snapshot if that is due. If that fails, nothing is lost: the
// records stay.
func (j *Journal[State, Event]) compact() {
	records := len(j.log.records)
	if j.crowded || records < j.postpone || !j.log.isSnapshotDue() || j.host.Context.Err() != nil {
		j.log.clean()
		return
	}

	snapshot, decoded, err := encode(j.state)
	if err == nil {
		err = j.replace(snapshot, &decoded)
	}

	if err != nil && j.host.Context.Err() == nil {
		j.postpone = 2 * records
		j.host.Guard.snapshotErr.Store(&err)
		j.log.report("cannot write the snapshot of a journal", err)
	}
}

// replace writes a snapshot, and continues with the state that was decoded from it. JSON does not
// restore every value exactly, and later events must meet the same state here as on the next owner.
//
// While a snapshot is due and does not fit, the journal is crowded: more records would take the room
// that the snapshot waits for.
func (j *Journal[State, Event]) replace(snapshot []byte, decoded *State) error {
	err := j.log.replace(snapshot)
	j.log.clean()

	j.crowded = errors.Is(err, outcome.ErrQuota) && j.log.isSnapshotDue()
	if err == nil {
		makeMap(decoded)
		j.setState(decoded)
		j.postpone = 0
		j.host.Guard.snapshotErr.Store(nil)
	}
	return err
}
