// Package late measures how late the nodes of a cluster run.
//
// kith shares Go's scheduler with its program, and that scheduler has no priorities. A goroutine
// that the network wakes, or that returns from a long system call, queues behind all runnable
// goroutines, and waits up to 20 ms for each CPU-bound goroutine. That wait is the scheduling
// delay. A goroutine that a timer wakes often skips the queue, so a time-out can fire while its
// answer waits to be read. Time-outs therefore allow one delay for each hop: each time that the
// answer needs a goroutine to wake (S22).
//
// Garbage collection near GOMEMLIMIT, and other processes on the same processors, add to the delay.
//
// # Which delays count
//
// Nodes measure their own delays, and report them to each other. A delay counts only if it repeats,
// so a single pause of the process does not. A report expires when its sender falls silent. A delay
// that a node learns from a handshake or from gossip only extends time-outs, and the time for which
// an empty node listens (S1). A node cannot allow for a member that it has not heard from.
//
// # What a delay costs
//
// A write takes up to six delays. So does each move of a shard, and restoring the balance after a
// lost session can take minutes. A busy node needs several delays more to report a silent node; in
// a cluster of more than eight nodes, so do idle nodes.
//
// Package client switches to a faster agent if an agent's reads take five seconds. The client's
// shards then move.
//
// # Limits of the promises
//
// docs/design/promises.md says which loads a busy program survives. A load is the number of
// computing goroutines for each processor. Those promises have these limits:
//
//   - A sudden jump beyond 48 can cost each node a session. With five voters, or on a node without
//     a vote, a jump beyond 32 can do so if the voters are busy too.
//   - A jump to several hundred can leave nodes unready for 45 s or more. Beyond the limit that
//     docs/design/performance.md has measured, even a stretched session can end.
//   - The sessions of clients and handles do not stretch. They need a TTL of about twelve
//     scheduling delays, or twice that to outlast a silent leader.
//   - HTTP requests, Leave, Retire, drains and health checks keep their time limits. If writes take
//     longer, a node leaves without handing over its leadership, and Retire fails.
//   - Gossip can briefly mark a busy node as unreachable.
//   - A busy leader takes more than five seconds to hand over if the load jumps past 48, or if
//     leadership has moved recently. It does not hand over while all other voters are far away or
//     have much slower disks.
//   - Observers can lose their sessions if the leader fails within a second of getting busy.
//   - Among five voters, one slow follower does not stretch the sessions of the other nodes. So
//     those sessions can end if the leader and a second fast voter fail or get very busy at once.
package late

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/ticker"
)

const (
	// Noise is the delay below which a node counts as punctual.
	Noise = 15 * time.Millisecond
	// Max limits all delays, so that every time-out ends.
	Max = 30 * time.Second

	// The pauses between two probes: calmPause while all recent probes were punctual, and latePause
	// otherwise.
	calmPause = 500 * time.Millisecond
	latePause = 50 * time.Millisecond
	// window is the number of probes that count.
	window = 8
)

// Meter lets time-outs allow for busy nodes. It measures the scheduling delay of one node, and stores
// the delays that other nodes have reported. It is safe for concurrent use, and only Run, Queue and
// Yield block. A nil Meter reports no delay.
type Meter struct {
	simulated func(context.Context)
	created   time.Time

	due             atomic.Int64 // when the next probe is due, relative to created; 0 unless Run is running
	highest, second atomic.Int64 // the two highest delays of the probes in the window
	missesNotices   atomic.Bool  // see maxNoticed

	mu      sync.Mutex // guards the fields below
	peers   map[string]report
	notices map[string]report
}

// NewMeter returns a meter. On a real machine, simulated is nil. Otherwise simulated is a function
// that blocks for as long as a goroutine would wait for a processor, or until its context ends.
func NewMeter(simulated func(context.Context)) *Meter {
	return &Meter{simulated: simulated, created: time.Now(), peers: make(map[string]report), notices: make(map[string]report)}
}

// Run measures the delay until ctx ends. Call it once.
func (m *Meter) Run(ctx context.Context) {
	timer := ticker.NewTimer(ctx)
	defer timer.Close()
	defer m.due.Store(0)

	var probes [window]time.Duration
	for i, pause := 0, latePause; ; i = (i + 1) % window {
		due := time.Now().Add(pause)
		m.due.Store(int64(due.Sub(m.created)))
		if !timer.SleepUntil(due) {
			return
		}
		if m.Queue(ctx); !timer.UsesPoller() {
			runtime.Gosched()
		}

		probes[i] = m.overdue()
		m.due.Store(0) // or the probe would count twice
		sorted := probes
		slices.Sort(sorted[:])
		m.highest.Store(int64(sorted[window-1]))
		m.second.Store(int64(sorted[window-2]))

		if pause = calmPause; sorted[window-1] > 0 {
			pause = latePause
		}
	}
}

// overdue returns how late the probe in progress is.
func (m *Meter) overdue() time.Duration {
	now := time.Since(m.created)
	due := time.Duration(m.due.Load())
	if due == 0 || now-due < Noise {
		return 0
	}
	return min(now-due, Max)
}

// Peak returns this node's highest recent delay: the time for which it may not have listened. It
// rises within half a second of a sudden load. It includes a pause of the process, and is 0 again
// half a second after a pause or a load.
func (m *Meter) Peak() time.Duration {
	if m == nil {
		return 0
	}
	return max(m.overdue(), time.Duration(m.highest.Load()))
}

// Delay returns this node's scheduling delay: the highest delay that at least two recent probes have
// reached. So one pause of the process does not count.
func (m *Meter) Delay() time.Duration {
	if m == nil {
		return 0
	}
	highest := time.Duration(m.highest.Load())
	return max(time.Duration(m.second.Load()), min(highest, m.overdue()))
}

// Queue delays a goroutine that a timer has woken, on a simulated machine. On a real machine it
// does nothing.
func (m *Meter) Queue(ctx context.Context) {
	if m != nil && m.simulated != nil {
		m.simulated(ctx)
	}
}

// Yield lets other goroutines run first, unless that would cost a scheduling delay.
func (m *Meter) Yield() {
	if m == nil || m.highest.Load() == 0 {
		runtime.Gosched()
	}
}
