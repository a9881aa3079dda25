package journal

import (
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/retry"
)

// A snapshot is due when the records have grown; see isSnapshotDue. An owner also saves its state
// early, so that the next owner need not run the function again: when the shard drains, and when the
// journal falls idle and the events that it has added have paid for that.

const (
	// IdleTime is how long after its last event a journal is idle.
	IdleTime = 2 * time.Second
	// The snapshot of an idle journal has at most idleFactor bytes for each byte of its new events, or
	// smallSnapshot bytes.
	idleFactor, smallSnapshot = 4, 4 << 10
	// After that it is not saved again for savePause, and saveFactor times as long as the encoding took.
	savePause, saveFactor = 10 * time.Second, 100

	// Of the due snapshots of a state without pointers, only some are worth a search for shared maps.
	inspectEvery = 32

	// The Budget in bytes per second, and at once. Each snapshot or rehearsal counts snapshotOverhead on top.
	idleRate, idleBurst           = 256 << 10, 4 << 20
	drainRate, drainBurst         = 16 << 20, 64 << 20
	rehearsalRate, rehearsalBurst = 32 << 10, 256 << 10
	snapshotOverhead              = 2 << 10
)

// Budget limits the optional work of the journals of one set in a process: snapshots before they are
// due, and rehearsals after an owner's first events. The zero value is ready. It is safe for concurrent
// use.
type Budget struct {
	idle, rehearsals bucket

	added, replayed bucket // for the drains of journals with and without new events
	order           drainOrder
}

// bucket is a leaky bucket of bytes.
type bucket struct {
	mu    sync.Mutex
	empty time.Time
}

// take adds a snapshot of any size, unless the bucket holds more than burst.
func (b *bucket) take(size, rate, burst int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	backlog := max(time.Until(b.empty), 0)
	if backlog > timeFor(burst, rate) {
		return false
	}
	b.empty = time.Now().Add(backlog + timeFor(size+snapshotOverhead, rate))
	return true
}

func timeFor(bytes, perSecond int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(perSecond)
}

// tail is what an owner knows about the events since the snapshot.
type tail struct {
	unsaved bool          // it has added events
	took    time.Duration // to apply them
	spent   int           // bytes of records that have paid for a snapshot that was then skipped

	// differs means that a replay has given other results than were acknowledged. As long as the
	// events stay, the former program can come back to its state.
	differs bool

	sum    checksum // of the results of the last record
	summed bool     // the next record gets sum

	results     [][]byte // of the last events, for rehearsals
	resultBytes int
}

// encodedState is a state as a snapshot has it.
type encodedState[State any] struct {
	data    []byte
	decoded *State
	loss    loss
}

// encodeState encodes a state. With inspect it also finds the loss.
func (j *Journal[State, Event]) encodeState(state *State, inspect bool) (encodedState[State], error) {
	began := time.Now()
	j.encodingSince.Store(&began)
	defer j.encodingSince.Store(nil)

	e, err := untilLost(j.host.Context, func() (encodedState[State], error) {
		data, decoded, err := encode(state)
		e := encodedState[State]{data: data, decoded: &decoded}
		if err == nil && inspect {
			e.loss = lossOf(state, e.decoded, j.shape)
		}
		return e, err
	})

	j.encodeTime, j.stateBytes = time.Since(began), len(e.data)
	if inspect {
		j.inspected = !e.loss.severe
	}
	if e.loss.severe && j.recording != nil {
		j.recording.note(j.host.reportOf(SnapshotDiffers, e.loss.text))
	}
	return e, err
}

// encodeExactly encodes and inspects the live state, and keeps its empty maps. A snapshot that is due
// does without that second pass.
func (j *Journal[State, Event]) encodeExactly() (encodedState[State], error) {
	state := j.state
	e, err := j.encodeState(state, true)
	if err != nil || !e.loss.emptyMap {
		return e, err
	}

	return untilLost(j.host.Context, func() (encodedState[State], error) {
		data := j.shape.withEmptyMaps(reflect.ValueOf(state), e.data)
		decoded, err := decodeState[State](data)
		if err != nil {
			return e, nil
		}
		return encodedState[State]{data: data, decoded: decoded, loss: lossOf(state, decoded, j.shape)}, nil
	})
}

// isInspectionDue reports whether a snapshot that is due is searched for losses.
func (j *Journal[State, Event]) isInspectionDue() bool {
	return len(j.shape.targets) > 0 || !j.inspected || j.log.head.generation%inspectEvery == 0
}

// compact replaces the records by a snapshot if that is due. If that fails, nothing is lost: the
// records stay.
func (j *Journal[State, Event]) compact() {
	records := len(j.log.records)
	if j.crowded || records < j.postpone || !j.log.isSnapshotDue() || j.host.Context.Err() != nil {
		j.log.clean()
		return
	}

	e, err := j.encodeState(j.state, j.isInspectionDue())
	if err == nil {
		err = j.replace(e, nil)
	}
	if err != nil {
		j.postpone = 2 * records
		j.snapshotFailed(err)
	}
}

func (j *Journal[State, Event]) snapshotFailed(err error) {
	if j.host.Context.Err() == nil {
		j.host.Guard.snapshotErr.Store(&err)
		j.log.report("cannot write the snapshot of a journal", err)
	}
}

// prefersEvents reports whether the events keep the state better than its JSON, which has this loss.
// Once a replay has differed, they change the state too, and only a severe loss is worse.
func (j *Journal[State, Event]) prefersEvents(l loss) bool {
	return l.severe || l.text != "" && !j.replayDiffers
}

// save writes a snapshot that is not due, unless that would change the state or exceed limit bytes.
// skipped says why it has not. failed means that the write has failed, and is worth another attempt.
func (j *Journal[State, Event]) save(limit int) (skipped string, failed bool) {
	const noRoom = "the quota has no room for a snapshot"
	if j.crowded {
		return noRoom, false
	}

	e, err := j.encodeExactly()
	j.nextSave = time.Now().Add(savePause + saveFactor*j.encodeTime)
	switch {
	case err != nil:
		j.snapshotFailed(err)
		return "", false
	case j.prefersEvents(e.loss):
		return e.loss.text, false
	case len(e.data)+j.requests.size() > limit:
		return "the state has grown", false
	}

	var extra []Op
	if !j.replayDiffers { // otherwise nothing else has what was acknowledged
		extra = []Op{keepCopies}
	}
	if err = j.replace(e, nil, extra...); err == nil || j.host.Context.Err() != nil {
		return "", false
	}

	j.log.explain("keeping the events of a journal, because its snapshot has failed", err.Error())
	if errors.Is(err, outcome.ErrQuota) {
		return noRoom, false
	}
	return "", true
}

// snapshotSize estimates the bytes of the next snapshot.
func (j *Journal[State, Event]) snapshotSize() int {
	return max(len(j.log.snapshot), j.requests.bytes) + j.log.recordBytes
}

// awaitIdle makes the writer call checkIdle after d, in place of an earlier such call.
func (j *Journal[State, Event]) awaitIdle(d time.Duration) {
	if j.idle == nil {
		j.idle = time.AfterFunc(d, func() { j.assign(j.checkIdle) })
	} else {
		j.idle.Reset(d)
	}
}

// checkIdle rehearses and saves a journal that has had no event for IdleTime, if these are due.
func (j *Journal[State, Event]) checkIdle() {
	if j.queued() > 0 || time.Since(j.written) < IdleTime { // the timer has fired during a write
		j.awaitIdle(IdleTime)
		return
	}

	if j.idleAt != j.schedule.events {
		j.rehearseWithinBudget()
	}
	j.idleAt = j.schedule.events

	limit := max(idleFactor*(j.log.recordBytes-j.tail.spent), smallSnapshot)
	if !j.tail.unsaved || j.stateBytes+j.requests.size() > limit {
		return
	}

	if !time.Now().Before(j.nextSave) && j.host.Budget.idle.take(j.snapshotSize(), idleRate, idleBurst) {
		if _, failed := j.save(limit); !failed {
			j.tail.spent = j.log.recordBytes
			return
		}
	}
	j.awaitIdle(max(time.Until(j.nextSave), retry.Jitter(IdleTime)))
}

// replace writes a snapshot, and continues with the state that was decoded from it. JSON does not
// restore every value exactly, and later events must meet the same state here as on the next owner.
//
// While a snapshot is due and does not fit, the journal is crowded: more records would take the room
// that the snapshot waits for. extra is as for log.replace.
func (j *Journal[State, Event]) replace(e encodedState[State], added []*receipt, extra ...Op) error {
	snapshot := appendReceipts(j.requests.appendTo(e.data), added...)
	err := j.log.replace(snapshot, extra...)
	if errors.Is(err, outcome.ErrQuota) && len(added) > 0 && len(e.data) < sizeOf(j.state) {
		err = j.log.replace(snapshot, borrow) // the ID of a deletion may take more than that frees
	}
	j.log.clean()

	j.crowded = errors.Is(err, outcome.ErrQuota) && j.log.isSnapshotDue()
	if err != nil {
		return err
	}

	makeMap(e.decoded)
	j.setState(e.decoded)
	j.postpone, j.tail = 0, tail{}
	j.host.Guard.snapshotErr.Store(nil)
	if e.loss.severe {
		j.report(SnapshotDiffers, e.loss.text)
	}
	return nil
}
