// Package backlog measures for how long a node has been behind.
package backlog

import (
	"slices"
	"sync"
	"time"
)

// maxNotices limits the committed indexes that a backlog remembers.
const maxNotices = 256

// Backlog has indexes or revisions that this node knows of and has not applied. The zero value
// is empty. It is safe for concurrent use.
type Backlog struct {
	mu      sync.Mutex
	notices []notice // by index
}

type notice struct {
	index uint64
	at    time.Duration
}

// Add records that an index was known at a time, and forgets those that are applied.
func (b *Backlog) Add(index uint64, at time.Duration, applied uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.notices = slices.DeleteFunc(b.notices, func(n notice) bool { return n.index <= applied })
	count := len(b.notices)
	if index > applied && (count == 0 || index > b.notices[count-1].index) {
		b.notices = append(b.notices[:min(count, maxNotices-1)], notice{index, at})
	}
}

// Age returns the time since the oldest notice that is not applied, 0 if there is none.
func (b *Backlog) Age(applied uint64, now time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, n := range b.notices {
		if n.index > applied {
			return now - n.at
		}
	}
	return 0
}
