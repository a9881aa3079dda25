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
	if c.target.kind == toShard {
		return function{name: c.target.name, isSet: true}
	}
	return function{name: c.request.Subject}
}

// noteReplySize records the size of the reply to a client's request.
func (c *call) noteReplySize(size int) {
	if c.replySize != nil {
		c.replySize.note(size)
	} else {
		c.conn.m.replySizes.note(c.function(), size)
	}
}

// replySize is the recent size of a function's replies to clients, in bytes. It rises at once, and
// falls slowly. It is safe for concurrent use.
type replySize struct{ bytes atomic.Int64 }

// or returns the size, or unknown if s is nil.
func (s *replySize) or(unknown int) int {
	if s == nil {
		return unknown
	}
	return int(s.bytes.Load())
}

func (s *replySize) note(size int) {
	before := s.bytes.Load()
	if after := max(int64(size), before-before/sizeDecay); after != before {
		s.bytes.Store(after) // a concurrent update may be lost, which the next reply corrects
	}
}

// replySizes has the replySize of each function. The zero value is ready for concurrent use.
type replySizes struct {
	mu     sync.RWMutex
	recent map[function]*replySize
}

// find returns nil if the function has not replied yet.
func (r *replySizes) find(f function) *replySize {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.recent[f]
}

// note records the size of a reply.
func (r *replySizes) note(f function, size int) {
	if recent := r.find(f); recent != nil {
		recent.note(size)
		return
	}

	recent := new(replySize)
	recent.note(size)

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil || len(r.recent) >= maxReplySizes {
		r.recent = map[function]*replySize{}
	}
	r.recent[f] = recent
}
