package journal

import (
	"errors"
	"slices"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
)

// borrow is an operation that lets its transaction exceed the quota slightly. Package state
// recognizes the key.
var borrow = Op{Kind: OpGet, Key: "kith/reserve"}

// store makes text the stored state, and adds receipts. It writes a record if it can, and otherwise
// a snapshot. A snapshot has no size limit, and needs no room in the quota unless the state has
// grown.
func (j *Journal[State, Event]) store(text []byte, added []*receipt) error {
	if j.log.hasEvents() {
		return j.writeSnapshot(text, added)
	}

	record := appendReceipts(makePatch(j.text, text), added...)
	if len(record) > maxRecord {
		return j.writeSnapshot(text, added)
	}

	if !j.crowded {
		if err := j.log.append(record); !hasNoRoom(err) {
			return err
		}
	}

	err := j.writeSnapshot(text, added)
	if j.crowded && len(j.text)-len(text) > len(record)+recordOverhead { // the record shrinks the next snapshot by more than its own size
		return j.log.append(record)
	}
	return err
}

func hasNoRoom(err error) bool {
	return errors.Is(err, outcome.ErrQuota) || errors.Is(err, outcome.ErrTooLarge)
}

// writeSnapshot replaces the snapshot and the records by text, with the known and the added receipts.
//
// While a snapshot is due and does not fit, the journal is marked as crowded. It then avoids new
// records, which would use up the room that the snapshot needs.
func (j *Journal[State, Event]) writeSnapshot(text []byte, added []*receipt) error {
	snapshot := appendReceipts(j.requests.appendTo(slices.Clip(text)), added...)
	err := j.log.replace(snapshot)
	if errors.Is(err, outcome.ErrQuota) && len(added) > 0 && len(text) < len(j.text) {
		err = j.log.replace(snapshot, borrow) // the ID of a deletion may take more room than the deletion frees
	}
	j.log.clean()

	j.crowded = errors.Is(err, outcome.ErrQuota) && j.log.isSnapshotDue()
	if err == nil {
		j.postpone = 0
		j.host.Guard.snapshotErr.Store(nil)
	}
	return err
}

// compact replaces the records by a snapshot if that is due. If that fails, the records stay.
func (j *Journal[State, Event]) compact() {
	records := len(j.log.records)
	if j.crowded || records < j.postpone || !j.log.isSnapshotDue() || j.log.hasEvents() || j.host.Context.Err() != nil {
		j.log.clean()
		return
	}

	if err := j.writeSnapshot(j.text, nil); err != nil {
		j.postpone = 2 * records
		j.snapshotFailed(err)
	}
}

// saveReplayed stores the state that a load has built from events, so that they never run again.
// Then it opens the gate. If the state cannot be stored, the events stay until a later batch stores
// its state.
func (j *Journal[State, Event]) saveReplayed() {
	defer j.gate.open()

	var e encodedState[State]
	_, err := j.host.Hangs.watch(1, func(int) (err error) {
		e, err = encodeState(j.state, true, lossless.Loss.IsSharing) // these events cannot be refused
		return err
	})
	if err != nil {
		j.snapshotFailed(err)
		return
	}

	j.state, j.text = e.state, e.text
	_ = j.log.insist(func() error { // fails only if the shard has ended
		err := j.writeSnapshot(j.text, nil)
		if hasNoRoom(err) {
			j.snapshotFailed(err)
			return nil
		}
		return err
	})
	j.view.publish(j.text, false)
}

func (j *Journal[State, Event]) snapshotFailed(err error) {
	if j.host.Context.Err() == nil {
		j.host.Guard.snapshotErr.Store(&err)
		j.log.report("cannot write the snapshot of a journal", err)
	}
}
