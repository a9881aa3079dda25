package journal

import (
	"iter"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// maxYields is how often in a row the writer lets other goroutines run without getting an event.
const maxYields = 3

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
		j.storeReports()
		j.gather(expected)

		if batch = j.take(); batch == nil {
			returned = true
			return
		}
		expected = j.process(batch)
	}
}

// abandon ends the journal when the user's code has ended the writer with runtime.Goexit.
func (j *Journal[State, Event]) abandon(batch []*pending[Event]) {
	j.log.giveUp(errGoexit)

	for _, p := range batch {
		p.answer(outcome.AtLeast(lost(j.host.Context), outcome.Unknown))
	}
	for batch := j.take(); batch != nil; batch = j.take() {
		for _, p := range batch {
			p.answer(lost(j.host.Context))
		}
	}
}

// gather yields to the callers that were just answered, for as long as they keep submitting new
// events. Otherwise the callers would form two groups that take turns, and each write would have
// half as many events.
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

// take returns the next batch. If that is nil, the writer must return.
func (j *Journal[State, Event]) take() []*pending[Event] {
	j.mu.Lock()
	defer j.mu.Unlock()

	j.inDoubt.Store(false)
	if len(j.queue) == 0 {
		j.queue, j.writing = nil, false
		return nil
	}

	now := time.Now()
	first := j.order.Next(len(j.queue), func(i int) time.Time { return j.queue[i].queued }, now)
	if first > 0 { // older events fill the rest of the batch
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

// fitting returns how many of the events fit into a batch. The first always does. The size of the
// events is an estimate of the size of their effect, which should fit into a record.
func (j *Journal[State, Event]) fitting(events iter.Seq2[int, *pending[Event]]) (n int) {
	size := 0
	for _, p := range events {
		if size += p.size(); n > 0 && size > j.log.recordLimit {
			break
		}
		n++
	}
	return n
}

// process answers the callers of a batch. It returns the number of callers that it has answered,
// plus the number still queued.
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
// request that repeats a new event of the same batch, because the answer depends on whether that
// event is stored.
func (j *Journal[State, Event]) admit(batch []*pending[Event]) (fresh, rest []*pending[Event]) {
	admitted, now := make(receiptIndex), j.requests.now()
	for i, p := range batch {
		switch r, known := p.request, j.requests.byID.find(p.request); {
		case r.ID == "":
			fresh = append(fresh, p)
		case known != nil:
			p.result.JSON = known.result
			p.answer(nil)
		case admitted.find(r) != nil:
			return fresh, batch[i:]
		case j.requests.mayHaveForgotten(r.First):
			p.answer(&outcome.Error{Outcome: outcome.Unknown, Err: ErrForgotten})
		default:
			p.label = label{time: now, keyHash: r.KeyHash, id: r.ID}
			admitted.add(&receipt{label: p.label})
			fresh = append(fresh, p)
		}
	}
	return fresh, nil
}
