package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// After a batch has exceeded the quota, the writer pauses for restFactor times the duration of the
// batch, and at most maxRest, so that a full quota does not keep the cluster busy.
const restFactor, maxRest = 4, 5 * time.Second

// errState means that the state after a batch cannot be encoded as JSON that a later owner could
// load.
var errState = fmt.Errorf("%w: encode the state after the event", outcome.ErrInvalid)

// write applies and stores new events, and answers their callers. It returns the number of callers
// that it has answered, plus the number still queued.
func (j *Journal[State, Event]) write(batch []*pending[Event]) (callers int) {
	began := time.Now()
	err := j.attempt(batch)

	full := errors.Is(err, outcome.ErrQuota)
	for errors.Is(err, outcome.ErrQuota) && j.rejectGrowth(batch, err) {
		err = j.attempt(batch)
	}
	if errors.Is(err, errState) && len(batch) > 1 { // find the event that causes it
		return j.write(batch[:len(batch)/2]) + j.write(batch[len(batch)/2:])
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

// attempt applies a batch, and stores its effect. It rejects the events at which the function
// fails. Readers use the view meanwhile. Afterwards the state is equal to the stored state, even if
// attempt fails.
func (j *Journal[State, Event]) attempt(batch []*pending[Event]) error {
	if j.host.Context.Err() != nil {
		return lost(j.host.Context)
	}

	j.gate.close(context.Background())
	defer j.gate.open()

	for batch = accepted(batch); len(batch) > 0; batch = accepted(batch) {
		e, failed, err := j.applyAll(batch)
		switch {
		case err == nil:
			if err = j.commit(e, receiptsOf(batch)); err == nil {
				return nil
			}
		case failed < len(batch):
			batch[failed].rejected, err = err, nil
		case j.hasNoJSON():
			err = &outcome.Error{
				Err:  fmt.Errorf("%w: the stored events give a state that has no JSON: %w", outcome.ErrInvalid, err),
				Hint: "send an event that removes the value, or repair the journal with `kith shards journal export` and `import`",
			}
		default:
			err = refused(fmt.Errorf("%w: %w", errState, err))
		}

		if ended := j.rollBack(); err != nil || ended != nil {
			return cmp.Or(err, ended)
		}
	}
	return nil
}

// applyAll applies events to the state, keeps their results, and encodes the state. After an error,
// failed is the index of the event, or len(batch) for the encoding. The state must be replaced then.
func (j *Journal[State, Event]) applyAll(batch []*pending[Event]) (_ encodedState[State], failed int, _ error) {
	again := slices.ContainsFunc(batch, func(p *pending[Event]) bool { return p.used })
	for _, p := range batch {
		p.used = true
	}

	var e encodedState[State]
	state, stored, results := j.state, j.text, make([]Result, len(batch))
	reload := j.batches < reloadFirst || j.batches%reloadEvery == 0
	failed, err := j.host.Hangs.watch(len(batch)+1, func(i int) (err error) {
		switch {
		case i == len(batch):
			e, err = encodeState(state, reload, lossesOf[State](stored))
		case again:
			results[i], err = j.apply.encoded(state, batch[i].data)
		default:
			results[i] = j.apply(state, batch[i].event)
		}
		return err
	})
	if err != nil {
		return encodedState[State]{}, failed, err
	}

	for i, p := range batch {
		p.result = results[i]
	}
	return e, 0, nil
}

// commit stores the effect of a batch, and makes e the current state.
func (j *Journal[State, Event]) commit(e encodedState[State], receipts []*receipt) error {
	if err := j.store(e.text, receipts); err != nil {
		return err
	}

	j.state, j.text = e.state, e.text
	j.view.publish(j.text, false)
	j.batches++
	j.requests.add(receipts)
	j.reports = append(j.reports, j.host.Reporter.observe(e.took, len(e.text))...)
	wakeup.Signal(j.changed)
	return nil
}

// rollBack returns to the stored state. If that fails, it gives the shard up.
func (j *Journal[State, Event]) rollBack() error {
	state, err := j.storedState()
	if err != nil {
		j.log.giveUp(err)
		j.state, _ = decodeState[State](nil) // readers must not see changes that were never stored
		return lost(j.host.Context)
	}

	j.state = state
	return nil
}

// hasNoJSON reports whether the state was built from stored events, and could not be encoded.
func (j *Journal[State, Event]) hasNoJSON() bool { return j.text == nil && j.log.hasEvents() }

// storedState returns a new copy of the state.
func (j *Journal[State, Event]) storedState() (*State, error) {
	if j.hasNoJSON() {
		l, err := j.apply.load(j.log.keys, j.log.contents, j.host.Hangs)
		return l.state, err
	}
	return decodeState[State](j.text)
}

// rejectGrowth rejects the events of a batch that enlarge the snapshot, so that a full quota does
// not also block the deletions in the batch. It reports whether the remaining events are worth
// another attempt.
func (j *Journal[State, Event]) rejectGrowth(batch []*pending[Event], refusal error) bool {
	if batch = accepted(batch); len(batch) < 2 {
		return false
	}
	state, err := j.storedState()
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
	return refused(fmt.Errorf("%w: apply the event: %w", outcome.ErrInvalid, p.rejected))
}

// accepted returns the events of a batch that are not rejected.
func accepted[Event any](batch []*pending[Event]) []*pending[Event] {
	return slices.DeleteFunc(slices.Clone(batch), func(p *pending[Event]) bool { return p.rejected != nil })
}

// receiptsOf returns the receipts for the requests among events that were applied.
func receiptsOf[Event any](batch []*pending[Event]) (receipts []*receipt) {
	for _, p := range batch {
		if p.label.id != "" {
			receipts = append(receipts, &receipt{p.label, p.result.JSON})
		}
	}
	return receipts
}
