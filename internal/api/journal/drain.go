package journal

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

const (
	// maxDrainTime is how long a shard that drains waits for its snapshot.
	maxDrainTime = 2 * time.Second

	// A snapshot of replayed events begins only while those in progress have fewer bytes than
	// replayedWindow, because new events may have to wait behind them. It checks every replayedPoll.
	replayedWindow, replayedPoll = 4 << 20, 10 * time.Millisecond
)

// Why a drain skips its snapshot.
const (
	tooSlow  = "encoding the state is too slow for a drain"
	tooLarge = "the states of its worker are too large for a drain"
)

// drainOrder gives the time of a drain to the journals with new events first. The zero value is
// ready. It is safe for concurrent use.
type drainOrder struct {
	mu            sync.Mutex // guards the counts of the snapshots in progress
	added         int        // journals with new events
	replayedBytes int        // of the others
}

func (o *drainOrder) count(added, replayedBytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.added += added
	o.replayedBytes += replayedBytes
}

// runAdded calls save for a journal with new events.
func (o *drainOrder) runAdded(save func()) {
	o.count(1, 0)
	defer o.count(-1, 0)
	save()
}

// runReplayed calls save when it is the turn of a journal without new events, unless ctx ends first.
// It begins with a pause, in which the shards that drain at the same time arrive.
func (o *drainOrder) runReplayed(ctx context.Context, size int, save func()) {
	for admitted := false; !admitted; admitted = o.admit(size) {
		if !wakeup.Sleep(ctx, replayedPoll) {
			return
		}
	}

	defer o.count(0, -size)
	save()
}

func (o *drainOrder) admit(size int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	if o.added > 0 || o.replayedBytes >= replayedWindow {
		return false
	}
	o.replayedBytes += size
	return true
}

// drain is Guard.Drain.
func (j *Journal[State, Event]) drain(limit time.Duration) {
	done := make(chan struct{})
	j.assign(func() {
		defer close(done)

		// The snapshot would hide a mistake from a short test.
		if j.recording != nil && j.schedule.events < firstEvents && j.idleAt != j.schedule.events {
			j.rehearse(maxEarlyRehearsal)
		}

		switch b := j.host.Budget; {
		case j.tail.unsaved:
			b.order.runAdded(func() { j.saveForDrain(&b.added, limit) })
		case len(j.log.records) > 0 && !j.tail.differs:
			b.order.runReplayed(j.host.Context, j.snapshotSize()+snapshotOverhead, func() { j.saveForDrain(&b.replayed, limit) })
		}
	})

	select {
	case <-done:
	case <-j.host.Context.Done():
	case <-time.After(limit):
		if since := j.encodingSince.Load(); since != nil && time.Since(*since) > limit/2 {
			j.host.reportSkipped(tooSlow, limit/4)
		} else { // a slow cluster has its own findings, which end with their cause
			j.host.inform("handing a journal over without a snapshot", "it takes longer than "+limit.String())
		}
	}
}

// saveForDrain writes a snapshot, or reports why it does not.
func (j *Journal[State, Event]) saveForDrain(budget *bucket, limit time.Duration) {
	switch {
	case j.encodeTime >= limit:
		j.host.reportSkipped(tooSlow, limit)
	case !budget.take(j.snapshotSize(), drainRate, drainBurst):
		j.host.reportSkipped(tooLarge, limit)
	default:
		if skipped, _ := j.save(math.MaxInt); skipped != "" {
			j.host.reportSkipped(skipped, limit)
		}
	}
}
