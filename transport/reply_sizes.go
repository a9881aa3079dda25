package transport

import (
	"sync"
	"sync/atomic"
)

const (
	// maxReplySizes limits the functions whose sizes are kept. Forgetting a size only slows the next
	// requests down.
	maxReplySizes = 4096
	// sizeDecay is about the number of small replies after which a large one has lost most of its
	// weight.
	sizeDecay = 64
)

// function identifies the code that answers a client's request.
type function struct {
	name  string
	isSet bool // name is a set of shards, whose requests have a key in place of a subject
}

// function returns the function that a client's request calls.
func (c *call) function() function {
	if set := c.request.Header["shard"]; c.plain && set != "" {
		return function{name: set, isSet: true}
	}
	return function{name: c.request.Subject}
}

// replySizes remembers the recent size of each function's replies to clients, in bytes. A size rises
// at once, and falls slowly. The zero value is ready for concurrent use.
type replySizes struct {
	mu     sync.RWMutex
	recent map[function]*atomic.Int64
}

func (r *replySizes) find(f function) *atomic.Int64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.recent[f]
}

// of returns the recent size of a function's replies, or unknown if it has not replied yet.
func (r *replySizes) of(f function, unknown int) int {
	if recent := r.find(f); recent != nil {
		return int(recent.Load())
	}
	return unknown
}

// note records the size of a reply.
func (r *replySizes) note(f function, size int) {
	if recent := r.find(f); recent != nil {
		before := recent.Load()
		if after := max(int64(size), before-before/sizeDecay); after != before {
			recent.Store(after) // a concurrent update may be lost, which the next reply corrects
		}
		return
	}

	recent := new(atomic.Int64)
	recent.Store(int64(size))

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil || len(r.recent) >= maxReplySizes {
		r.recent = map[function]*atomic.Int64{}
	}
	r.recent[f] = recent
}
