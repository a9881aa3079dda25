package proposal

import (
	"cmp"
	"time"
)

const (
	// SmallBytes is the size up to which a command or a batch counts as small.
	SmallBytes = 4 << 10

	minWindow     = 16 << 10
	initialWindow = 64 << 10
	maxWindow     = 32 << 20
	// A window can always grow to nearWindow. It can grow further, up to maxRate times the latency
	// without a queue. If the processors are the bottleneck, the target time alone would allow a
	// much larger window.
	nearWindow = 2 << 20
	maxRate    = 192 << 20 // bytes per second
	// maxGrowth limits a window to this multiple of the bytes that have actually been in flight.
	maxGrowth = 4
	// After drainRounds rounds with a full window, the next round uses only a quarter of the
	// window. That shows whether the latency without a queue has changed, and costs a fiftieth of
	// the throughput.
	drainRounds = 32
	// slack is the queueing that is always allowed. It hides the jitter of a fast cluster.
	slack = 25 * time.Millisecond
	// syncsInLine is how many fsyncs of other commands a command may have to wait for in a busy
	// cluster, even with little in flight. There is one at each step from its node to the leader,
	// to a follower, and back. Up to plainSyncBytes, the time of an fsync hardly depends on its
	// size.
	syncsInLine    = 5
	plainSyncBytes = 128 << 10
)

// Window limits the bytes in flight to what the cluster can commit within a target time: one and a
// half times the latency without a queue, plus a few fsyncs and slack. That keeps links and disks
// busy at any distance, and an urgent command that overtakes the queue has little data ahead of it.
//
// Each result gives a measurement of the throughput. The window grows at once to the bytes that
// this throughput delivers in the target time. It shrinks only after a whole round trip in which
// every result was late. If the cluster itself has become slower, the window shrinks to its
// minimum, measures the new latency there, and grows again.
//
// The zero value is ready for use. It is not safe for concurrent use.
type Window struct {
	limit        int              // 0 means initialWindow
	bytes, small int              // in flight: all, and those of small items
	base         time.Duration    // the latency without a queue, 0 if it is unknown
	drained      time.Duration    // the latency in the last round that drained the queue
	syncs        [2]time.Duration // the last two estimates of Synced
	item         int              // the size of the last item that was not small
	round        round
	fullRounds   int
}

// round is one round trip. It ends when an item that was sent during the round has its result.
type round struct {
	number  uint64
	fastest time.Duration // 0 before the first result
	carried int           // the largest window that a result has justified
	loaded  bool          // the window was used beyond its minimum
	full    bool          // all of it was used
}

// Flight is an item that counts against a Window. The zero value counts nothing.
type Flight struct {
	size, ahead int
	sent        time.Time
	round       uint64
	loaded      bool
}

func (w *Window) size() int { return cmp.Or(w.limit, initialWindow) }

// hasRoom reports whether an item fits, with the window rounded to whole items. If few bytes are in
// flight, an item of any size fits.
func (w *Window) hasRoom(size int) bool {
	limit := w.size()
	if w.fullRounds == drainRounds {
		limit = max(limit/4, minWindow)
	}
	return w.bytes+min(size, w.bytes)/2 < limit
}

// Admits reports whether an item may be sent now. Small items have some extra room.
func (w *Window) Admits(size int) bool {
	return w.hasRoom(size) || size <= SmallBytes && w.small < minWindow
}

// Portion returns how many bytes to send in one piece. If the whole window were sent as one piece,
// only one link or disk along its path would be busy at a time.
func (w *Window) Portion() int { return max(w.size()/4, minWindow) }

// Send counts an item until Done or Forget is called for it.
func (w *Window) Send(size int, now time.Time) Flight {
	loaded := minWindow <= w.bytes && w.hasRoom(size)
	f := Flight{size: size, ahead: w.bytes, sent: now, round: w.round.number, loaded: loaded}
	w.round.loaded = w.round.loaded || loaded
	if w.bytes += size; size <= SmallBytes {
		w.small += size
	} else {
		w.item = size
	}
	w.round.full = w.round.full || !w.hasRoom(size)
	return f
}

// Forget ends a flight that gets no result.
func (w *Window) Forget(f Flight) {
	if w.bytes -= f.size; f.size <= SmallBytes {
		w.small -= f.size
	}
}

// Synced records how long this node took to store the given number of bytes. From that, it
// estimates the time of a write that a smaller window could not shorten: a write of up to
// plainSyncBytes, or of a single item. A larger write gives only an upper and a lower bound for
// that time. Otherwise a large window would cause slow writes, and these would justify the large
// window.
func (w *Window) Synced(bytes int64, took time.Duration) {
	least := int64(max(plainSyncBytes, w.item))
	share := time.Duration(float64(took) * float64(least) / float64(max(bytes, least)))
	w.syncs = [2]time.Duration{w.syncs[1], min(max(w.syncs[1], share), took)}
}

// Done ends a flight that has its result, and adapts the window.
func (w *Window) Done(f Flight, now time.Time) {
	if f.size == 0 {
		return
	}
	w.Forget(f)

	r, took := &w.round, max(now.Sub(f.sent), 1)
	r.fastest, r.loaded = min(cmp.Or(r.fastest, took), took), r.loaded || f.loaded
	ends := f.round == r.number
	if w.base == 0 || took < w.base || ends && !r.loaded {
		w.base = r.fastest
	}

	// If the cluster slows down within the target, no result is late, and w.base stays too low. The
	// fsync time and the latency of a drained queue still reveal the slowdown.
	sync := min(w.syncs[0], w.syncs[1])
	base := max(w.base, sync-slack)
	target := base + base/2 + syncsInLine*sync + slack
	latency := max(base, min(w.drained, target)-slack)

	gain := float64(target) / float64(took)
	if took < target { // without any queue, the window at least doubles
		gain = max(gain, 1+float64(target-took)/float64(target-base))
	}
	carried := float64(f.ahead+f.size) * min(gain, maxGrowth)
	ceiling := min(max(latency.Seconds()*maxRate, nearWindow), maxWindow)
	r.carried = max(r.carried, int(min(carried, ceiling)), minWindow)
	if r.carried > w.size() || ends && r.fastest > target {
		w.limit = r.carried
	}
	w.limit = min(w.limit, int(ceiling))
	if ends {
		w.endRound()
	}
}

func (w *Window) endRound() {
	if w.fullRounds == drainRounds {
		w.drained, w.fullRounds = w.round.fastest, 0
	} else if w.round.full {
		w.fullRounds++
	}
	w.round = round{number: w.round.number + 1}
}
