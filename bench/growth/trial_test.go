package growth

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtest"
)

const (
	delay   = time.Millisecond // between two nodes
	callers = 50               // of concurrently
	probes  = 100              // calls that probe measures

	// memoryLimit makes the collector run after all, if an operation allocates very much.
	memoryLimit = 1 << 30
)

// cost is what all nodes have spent together.
type cost struct{ allocations, allocated, sent, entries, cpuMicros float64 }

// trial is one run of an operation, on a cluster of its own.
type trial struct {
	*kithtest.Cluster
	n           int
	node, other *kith.Node // the leader, which makes the calls, and a follower

	ctx        context.Context // ends with the trial
	background sync.WaitGroup  // of goroutines that end with ctx
	fail       func(error)
	atEnd      func(func())
	perItem    cost
}

// runTrial returns the cost of one item of an operation at the size n.
func runTrial(t *testing.T, op operation, n int) (perItem cost) {
	options := kithtest.Options{Logger: slog.New(slog.DiscardHandler), Patience: time.Minute}
	options.Conditions.Delay = delay

	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		r := &trial{Cluster: c, n: n, ctx: ctx, atEnd: t.Cleanup}
		defer r.background.Wait()
		defer cancel()

		var first sync.Once
		r.fail = func(err error) {
			first.Do(func() { t.Errorf("%s, n = %d: %v", op.name, n, err) })
			cancel()
		}

		var main sync.WaitGroup // check must not end the test's goroutine
		main.Go(func() {
			r.chooseNodes()
			op.run(r)
		})
		main.Wait()
		perItem = r.perItem
	})
	return perItem
}

func (r *trial) chooseNodes() {
	for _, node := range r.Nodes() {
		r.check(node.Ready(r.ctx))
	}
	time.Sleep(time.Second)

	for _, node := range r.Nodes() {
		if node.Status().Consensus.State == "leader" {
			r.node = node
		} else {
			r.other = node
		}
	}
}

// check fails the trial and ends the goroutine if err is not nil.
func (r *trial) check(err error) {
	if err != nil {
		r.fail(err)
		runtime.Goexit()
	}
}

// ok is check for a call whose result is not needed.
func (r *trial) ok(_ any, err error) { r.check(err) }

// await blocks until count has reached want.
func (r *trial) await(count *atomic.Int64, want int) {
	for count.Load() < int64(want) {
		r.check(r.ctx.Err())
		time.Sleep(10 * delay)
	}
}

// settle lets the messages in flight, and the replies to them, arrive.
func settle() {
	time.Sleep(10 * delay)
	synctest.Wait()
}

// concurrently calls fn with 0 to count-1, in waves. The calls of a wave share log entries, equally
// at each size, so that the fixed cost of an entry neither hides growth nor looks like it.
func (r *trial) concurrently(count int, fn func(i int)) {
	for first := 0; first < count; first += callers {
		var wave sync.WaitGroup
		for i := first; i < min(first+callers, count); i++ {
			wave.Go(func() { fn(i) })
		}
		wave.Wait()
		r.check(r.ctx.Err())
	}
}

// each measures n calls of fn.
func (r *trial) each(fn func(i int)) { r.measure(r.n, func() { r.concurrently(r.n, fn) }) }

// probe measures a fixed number of calls of fn, one after the other.
func (r *trial) probe(fn func(i int)) {
	r.measure(probes, func() {
		for i := range probes {
			fn(i)
		}
	})
}

// measure makes the cost of fn, divided by items, the result of the trial.
func (r *trial) measure(items int, fn func()) {
	settle()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memoryLimit))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()

	var before, after cost
	r.readCluster(&before)
	r.readProcess(&before)
	fn()
	settle()
	r.readProcess(&after)
	r.readCluster(&after)

	count := float64(items)
	r.perItem = cost{
		allocations: (after.allocations - before.allocations) / count,
		allocated:   (after.allocated - before.allocated) / count,
		sent:        (after.sent - before.sent) / count,
		entries:     (after.entries - before.entries) / count,
		cpuMicros:   (after.cpuMicros - before.cpuMicros) / count,
	}
}

func (r *trial) readProcess(c *cost) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	c.allocations, c.allocated = float64(memory.Mallocs), float64(memory.TotalAlloc)

	var usage syscall.Rusage
	r.check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	c.cpuMicros = float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e3
}

func (r *trial) readCluster(c *cost) {
	r.check(r.node.Sys().View(func(m *state.Machine) { c.entries = float64(m.Index()) }))

	network := r.Network().Stats()
	c.sent = float64(network.StreamBytesSent+network.PacketBytesSent) + float64(r.messageBytes())
}

// messageBytes returns the size of all messages so far. Sometimes only one end of a connection
// counts them.
func (r *trial) messageBytes() (total uint64) {
	type direction struct{ from, to string }
	bytes := make(map[direction]uint64)
	for _, node := range r.Nodes() {
		for _, peer := range node.MessageStats().Peers {
			out, in := direction{node.Name(), peer.Name}, direction{peer.Name, node.Name()}
			bytes[out], bytes[in] = max(bytes[out], peer.BytesOut), max(bytes[in], peer.BytesIn)
		}
	}

	for _, n := range bytes {
		total += n
	}
	return total
}

// prefix begins each name.
const prefix = "item-"

// name returns the name of a key, lock or other item. All have the same length.
func name(i int) string { return fmt.Sprintf("%s%06d", prefix, i) }

// value is a usual value or body.
var value = make([]byte, 100)
