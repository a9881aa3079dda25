package usage

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The names of queues, in metrics and in kithtype.Load.
const (
	QueueWrites   = "writes"
	QueueUploads  = "uploads"
	QueueListings = "listings"
	QueueRequests = "requests"
	QueueCalls    = "calls"
)

// Queue counts what has become of the work that arrived at a queue.
type Queue struct {
	// Waiting is the length of the queue.
	Waiting atomic.Int64
	// Admitted counts the work that has passed the queue. Dropped counts the work whose caller gave
	// up, and Refused the work that arrived when the queue was too long.
	Admitted, Dropped, Refused atomic.Uint64
	// WaitTime is the sum of the nanoseconds that admitted work has waited.
	WaitTime atomic.Int64
}

// Bounds are the upper bounds of the buckets of [Durations].
var Bounds = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond,
	500 * time.Millisecond, 2500 * time.Millisecond, 10 * time.Second,
}

// Durations is a histogram.
type Durations struct {
	Buckets [len(Bounds) + 1]uint64 // the last has no bound
	Seconds float64                 // the sum
}

// Route identifies similar HTTP requests. Clients must not be able to choose its values freely.
type Route struct {
	Path, Method string
	Status       int
}

// Routes has the durations of HTTP requests. The zero value is empty. It is safe for concurrent use.
type Routes struct {
	mu  sync.Mutex
	all map[Route]Durations
}

// Add counts a request.
func (r *Routes) Add(route Route, took time.Duration) {
	bucket, _ := slices.BinarySearch(Bounds[:], took)

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = make(map[Route]Durations)
	}
	d := r.all[route]
	d.Buckets[bucket]++
	d.Seconds += took.Seconds()
	r.all[route] = d
}

// All returns a copy of the histograms.
func (r *Routes) All() map[Route]Durations {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.all)
}
