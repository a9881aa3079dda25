package doctor

import (
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/node/health"
)

const (
	// minLateTime is how long a node must be late without a break before the doctor reports it.
	minLateTime = 5 * time.Second
	// syncWindow is how many fsyncs the quantiles in the status cover.
	syncWindow = 1024
	// syncHops is how many scheduling delays the measured time of an fsync can include.
	syncHops = late.RaftRound
)

// delayWatch has the history of a node's scheduling delay. The zero value describes a node without
// delay. It is safe for concurrent use.
type delayWatch struct {
	mu      sync.Mutex    // guards all fields
	since   time.Time     // start of the current series of late rounds; zero after a punctual round
	lasts   bool          // the late rounds cover minLateTime
	highest time.Duration // the highest delay that the fsync quantiles include
	syncs   uint64        // the number of fsyncs when highest was set
	next    time.Duration // the highest delay since then
}

// update adds a round, with the current delay and the number of fsyncs so far.
func (w *delayWatch) update(now time.Time, delay time.Duration, syncs uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()

	switch {
	case delay < health.LateDelay:
		w.since, w.lasts = time.Time{}, false
	case w.since.IsZero():
		w.since = now
	default:
		w.lasts = now.Sub(w.since) >= minLateTime
	}

	if delay >= w.highest || syncs-w.syncs > syncWindow {
		w.highest, w.syncs, w.next = max(delay, w.next), syncs, 0
	} else {
		w.next = max(w.next, delay)
	}
}

// lasting returns the current delay, which the caller passes in, if the node has been late for
// minLateTime. Otherwise it returns 0.
func (w *delayWatch) lasting(delay time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.lasts {
		return 0
	}
	return delay
}

// diskTime returns the part of a quantile of fsyncs that no wait for a processor explains. Those
// waits stay in the quantile long after the load. delay is the current scheduling delay.
func (w *delayWatch) diskTime(quantile, delay time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(0, quantile-syncHops*max(w.highest, delay))
}
