package shard

import (
	"sync"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// mailbox collects the shards that a worker must look at, so that a change costs the same however
// many shards there are. Its methods are safe for concurrent use, and do not block.
type mailbox struct {
	wake chan struct{}

	mu      sync.Mutex // guards the fields below
	indexes []int
	marked  map[int]bool
}

func newMailbox() *mailbox { return &mailbox{wake: make(chan struct{}, 1)} }

// signal wakes the worker.
func (b *mailbox) signal() { wakeup.Signal(b.wake) }

// mark makes the worker look at a shard.
func (b *mailbox) mark(index int) {
	b.mu.Lock()
	if b.marked == nil {
		b.marked = make(map[int]bool)
	}
	if !b.marked[index] {
		b.marked[index] = true
		b.indexes = append(b.indexes, index)
	}
	b.mu.Unlock()

	b.signal()
}

// take removes and returns the marked shards, in the order of marking.
func (b *mailbox) take() []int {
	b.mu.Lock()
	defer b.mu.Unlock()

	indexes := b.indexes
	b.indexes, b.marked = nil, nil
	return indexes
}
