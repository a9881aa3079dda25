package journal

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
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

// borrow lets its transaction exceed the quota a little. Package state knows the key.
var borrow = Op{Kind: OpGet, Key: "kith/reserve"}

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

		var task func()
		switch batch, task = j.take(); {
		case batch != nil:
			j.rehearseBefore(batch)
			expected = j.process(batch)
		case task == nil:
			returned = true
			return
		case j.host.Context.Err() == nil:
			task()
		}
	}
}

// abandon ends the journal when the user's code has ended the writer with runtime.Goexit.
func (j *Journal[State, Event]) abandon(batch []*pending[Event]) {
	j.log.giveUp(errGoexit)

	for _, p := range batch {
		p.answer(outcome.AtLeast(lost(j.host.Context), outcome.Unknown))
	}
	for batch, task := j.take(); batch != nil || task != nil; batch, task = j.take() {
		for _, p := range batch {
			p.answer(lost(j.host.Context))
		}
	}
}

// gather lets the callers that were just answered run, as long as they return with events. Otherwise
// they would form two groups that take turns, and each write would have half as many events.
func (j *Journal[State, Event]) gather(expected int) {
	for queued, yields := j.queued(), 0; expected > 1 && queued < expected && yields < maxYields; {
		j.host.Late.Yield()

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

// take returns the next task, or else the next events. If there are neither, the writer must return.
func (j *Journal[State, Event]) take() (batch []*pending[Event], task func()) {
	j.mu.Lock()
	defer j.mu.Unlock()

	if len(j.tasks) > 0 {
		task, j.tasks = j.tasks[0], j.tasks[1:]
		return nil, task
	}
	return j.takeEvents(), nil
}

// takeEvents returns as many events as fit into a record. mu is held.
func (j *Journal[State, Event]) takeEvents() []*pending[Event] {
	if len(j.queue) == 0 {
		j.queue, j.writing = nil, false
		return nil
	}

	now := time.Now()
	first := j.order.Next(len(j.queue), func(i int) time.Time { return j.queue[i].queued }, now)
	if first > 0 { // older events fill the rest of the record
		first = min(first, len(j.queue)-j.fitting(slices.Backward(j.queue)))
	}

	end := first + j.fitting(slices.All(j.queue[first:]))
	batch := slices.Clone(j.queue[first:end])
	j.queue = slices.Delete(j.queue, first, end)
	for _, p := range batch {
		p.started = now
	}
	return batch
}

// fitting returns how many of the events fit into a record. The first always does.
func (j *Journal[State, Event]) fitting(events iter.Seq2[int, *pending[Event]]) (n int) {
	size := checksumBytes
	for _, p := range events {
		if size += p.size(); n > 0 && size+n > j.log.recordLimit { // with a newline between any two
			break
		}
		n++
	}
	return n
}

// process answers the callers of a batch. It returns the number of callers that are answered or wait.
func (j *Journal[State, Event]) process(batch []*pending[Event]) (callers int) {
	for rest := batch; len(rest) > 0; {
		var fresh []*pending[Event]
		if fresh, rest = j.admit(rest); len(fresh) > 0 {
			callers += j.write(fresh)
		}
	}
	return callers
}

// admit answers the repeated requests of a batch, and returns the other events. It stops at a
// request that repeats one of those, because the answer depends on their write.
func (j *Journal[State, Event]) admit(batch []*pending[Event]) (fresh, rest []*pending[Event]) {
	admitted, now := make(map[string]bool), j.requests.now()
	for i, p := range batch {
		switch r, known := p.request, j.requests.byID[p.request.ID]; {
		case r.ID == "":
			fresh = append(fresh, p)
		case admitted[r.ID]:
			return fresh, batch[i:]
		case known != nil:
			j.repeat(p, known)
		case j.requests.mayHaveForgotten(r.First):
			p.answer(&outcome.Error{Outcome: outcome.Unknown, Err: ErrForgotten})
		default:
			p.label = label{time: now, keyHash: r.KeyHash, id: r.ID}
			fresh, admitted[r.ID] = append(fresh, p), true
		}
	}
	return fresh, nil
}

// repeat answers a request whose ID is known.
func (j *Journal[State, Event]) repeat(p *pending[Event], first *receipt) {
	if hash := p.request.KeyHash; hash != 0 && first.keyHash != 0 && hash != first.keyHash {
		if j.options.StrictIDs {
			p.answer(refused(fmt.Errorf("%w: the request ID %q was used with another key", outcome.ErrInvalid, first.id)))
			return
		}
		j.report(RequestReused, fmt.Sprintf("the request ID %q came with two keys, and the second call got the result of the first", first.id))
	}

	p.result = first.result
	p.answer(nil)
}

// write is process for events that are new.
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

	full := errors.Is(err, outcome.ErrQuota)
	for errors.Is(err, outcome.ErrQuota) && j.rejectGrowth(batch, err) {
		err = j.writeSnapshot(batch, err)
	}
	if err == nil {
		j.requests.add(receiptsOf(batch))
		j.noteApplied(batch)
		if slices.ContainsFunc(batch, (*pending[Event]).isRejected) { // the state may come from a replay now
			j.rehearseWithinBudget()
		}
	}

	callers = len(batch) + j.queued()
	for _, p := range batch {
		p.answer(j.errorOf(p, err))
	}

	if full {
		wakeup.Sleep(j.host.Context, min(restFactor*time.Since(began), maxRest))
	}
	return callers
}

// noteApplied follows a batch that is stored and applied.
func (j *Journal[State, Event]) noteApplied(batch []*pending[Event]) {
	wakeup.Signal(j.changed)
	if len(j.log.records) == 0 { // it is part of a snapshot
		return
	}

	j.tail.sum, j.tail.summed = 0, j.results != noResults
	for _, p := range batch {
		if p.rejected == nil {
			j.schedule.events++
			j.tail.unsaved, j.tail.sum = true, j.results.add(j.tail.sum, p.result)
			if !j.schedule.over {
				j.tail.keep(p.result)
			}
		}
	}
	j.written = time.Now()
	j.awaitIdle(IdleTime)
}

// errorOf returns the error of an event whose batch was written with err.
func (j *Journal[State, Event]) errorOf(p *pending[Event], err error) error {
	if p.rejected == nil || errors.Is(p.rejected, outcome.ErrQuota) {
		return cmp.Or(p.rejected, err)
	}

	if panicked, ok := errors.AsType[*panicError](p.rejected); ok {
		j.log.report("the function of a journal has panicked", fmt.Errorf("%w\n%s", panicked, panicked.stack))
	} else {
		j.log.report("the function of a journal has failed", p.rejected)
	}
	rejection := refused(fmt.Errorf("%w: apply the event: %w", outcome.ErrInvalid, p.rejected))
	if err != nil {
		return outcome.AtLeast(rejection, outcome.Of(err))
	}
	return rejection
}

// recordOf returns the next record, with the events of a batch that are not rejected.
func (j *Journal[State, Event]) recordOf(batch []*pending[Event]) []byte {
	size := len(batch) + checksumBytes
	for _, p := range batch {
		size += p.size()
	}

	record := make([]byte, 0, size)
	for _, p := range batch {
		if p.rejected == nil {
			record = append(p.label.appendLine(record, p.data), '\n')
		}
	}
	if record = record[:max(len(record)-1, 0)]; j.tail.summed {
		record = j.tail.sum.appendTo(record)
	}
	return slices.Clip(record)
}

// appendRecord stores a batch. An event that fits only without the checksum is stored without it.
func (j *Journal[State, Event]) appendRecord(batch []*pending[Event]) error {
	err := j.log.append(j.recordOf(batch))
	if errors.Is(err, outcome.ErrTooLarge) && len(batch) == 1 && j.tail.summed {
		j.tail.summed = false
		return j.log.append(j.recordOf(batch))
	}
	return err
}

// receiptsOf returns the receipts for the requests of a batch that was applied.
func receiptsOf[Event any](batch []*pending[Event]) (receipts []*receipt) {
	for _, p := range batch {
		if p.rejected == nil && p.label.id != "" {
			receipts = append(receipts, &receipt{p.label, p.result})
		}
	}
	return receipts
}

// writeRecord stores a batch, and then applies it. It takes back the events at which the function
// panics or hangs, because no owner could load them.
func (j *Journal[State, Event]) writeRecord(batch []*pending[Event]) error {
	if err := j.appendRecord(batch); err != nil {
		return err
	}

	began := time.Now()
	whole, err := j.applyRecord(batch)
	if j.tail.took += time.Since(began); whole {
		return nil
	}

	if err != nil { // the state stays damaged
		j.log.giveUp(err)
		return outcome.AtLeast(lost(j.host.Context), outcome.Unknown)
	}
	return outcome.AtLeast(j.log.amend(j.recordOf(batch)), outcome.Unknown)
}

// applyRecord applies the batch of the last record. If the function fails, it builds the state
// again without that event, before any reader sees it. That fails only if the function is not
// deterministic.
func (j *Journal[State, Event]) applyRecord(batch []*pending[Event]) (whole bool, _ error) {
	j.stateMu.Lock()
	defer j.stateMu.Unlock()

	current := j.state
	if j.applyAll(batch, func(p *pending[Event]) ([]byte, error) { return j.apply(current, p.event), nil }) {
		return true, nil
	}

	state, err := j.applyTo(func() (*State, error) { return j.rebuild(len(j.log.records) - 1) }, batch)
	if err == nil {
		j.state = state
	}
	return false, err
}

// writeSnapshot is for a full quota. It applies a batch to a copy of the state, and stores that as a
// snapshot, which needs no room unless the state has grown. refusal is the error of the record, nil
// if none was tried.
func (j *Journal[State, Event]) writeSnapshot(batch []*pending[Event], refusal error) error {
	state, err := j.applyTo(j.copyState, batch)
	if err != nil {
		j.log.giveUp(err)
		return lost(j.host.Context)
	}

	e, err := j.encodeState(state, j.isInspectionDue())
	if err != nil {
		if j.crowded = false; refusal == nil {
			return j.writeRecord(batch)
		}
		return refusal
	}

	err = j.replace(e, receiptsOf(batch))
	if record := j.recordOf(batch); j.crowded && sizeOf(j.state)-len(e.data) > len(record)+recordOverhead {
		if err = j.appendRecord(batch); err == nil { // it takes less room than it saves the snapshot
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

// rejectGrowth rejects the events of a batch that enlarge the snapshot, so that they do not keep
// deletions out. It reports whether the others are worth another attempt.
func (j *Journal[State, Event]) rejectGrowth(batch []*pending[Event], refusal error) bool {
	if batch = accepted(batch); len(batch) < 2 {
		return false
	}
	state, err := j.copyState()
	if err != nil {
		return false
	}

	size, grows := sizeOf(state), make([]bool, len(batch))
	_, err = j.host.Hangs.watch(len(batch), func(i int) error {
		p, room := batch[i], size
		_, err := j.apply.encoded(state, p.data)
		if p.label.id != "" {
			room-- // only a deletion may borrow the room for its ID
		}

		size = sizeOf(state)
		grows[i] = size > room
		return err
	})
	if err != nil {
		return false
	}

	for i, p := range batch {
		if grows[i] {
			p.rejected = refusal
		}
	}
	return slices.Contains(grows, true) && slices.Contains(grows, false)
}

// sizeOf returns the size of a state's JSON, 0 if it has none.
func sizeOf[State any](state *State) (size int) {
	_ = protect(func() error {
		data, err := json.Marshal(state)
		size = len(data)
		return err
	})
	return size
}
