package main

import (
	"context"
	"crypto/sha256"
	"net/http"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// loadKind says what the goroutines of a load do.
type loadKind string

const (
	computing loadKind = "compute"  // hash without a break
	sharded   loadKind = "shards"   // the same, each as the function of a shard
	web       loadKind = "web"      // serve a client of a web server
	handlers  loadKind = "handlers" // call a handler that computes on the next replica
	garbage   loadKind = "gc"       // allocate, with a heap near GOMEMLIMIT
)

var loadKinds = []loadKind{computing, sharded, web, handlers, garbage}

// load describes the work of one replica.
type load struct {
	Kind       loadKind
	Goroutines int // for each processor
	Processors int
	Ramp       time.Duration // in which the goroutines begin, one after the other
	Start, End time.Time
}

func (l load) total() int { return l.Goroutines * l.Processors }

// repeat is goroutine i of n. It calls step from its time in the ramp until the load or ctx ends.
func (l load) repeat(ctx context.Context, i, n int, step func()) {
	wakeup.Sleep(ctx, time.Until(l.Start.Add(l.Ramp*time.Duration(i)/time.Duration(n))))
	for ctx.Err() == nil && time.Now().Before(l.End) {
		step()
	}
}

// requestUnits is the work of a request or call: some tens of milliseconds.
const requestUnits = 100

var hashInput = make([]byte, 256<<10)

// compute does so many units of work.
func compute(units int) {
	for range units {
		sha256.Sum256(hashInput)
	}
}

// cell is an element of a list that the garbage collector has to follow.
type cell struct {
	next *cell
	_    [56]byte
}

func allocate(cells int) (list *cell) {
	for range cells {
		list = &cell{next: list}
	}
	return list
}

// fillHeap returns 128 MiB of live data, and sets the memory limit a twentieth above what the
// process then uses.
func fillHeap() *cell {
	live := allocate(2 << 20)
	debug.FreeOSMemory()

	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	debug.SetMemoryLimit(int64(m.Sys-m.HeapReleased) / 20 * 21)
	return live
}

// get reports whether a request gets the status 200.
func get(ctx context.Context, c *http.Client, url string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	reply, err := c.Do(request)
	if err != nil {
		return false
	}

	reply.Body.Close()
	return reply.StatusCode == http.StatusOK
}
