package consensus

import (
	"context"
	"sync"
)

// tasks are the goroutines of a replica. They are safe for concurrent use.
type tasks struct {
	ctx context.Context // ends with the replica; the cause says why
	wg  sync.WaitGroup
	// closeMu guards closed: after it is set, spawn starts no goroutine.
	closeMu sync.Mutex
	closed  bool
}

// spawn runs fn in a goroutine that Close waits for. After Close it does nothing and returns false.
func (t *tasks) spawn(fn func()) bool {
	t.closeMu.Lock()
	defer t.closeMu.Unlock()
	if !t.closed {
		t.wg.Go(fn)
	}
	return !t.closed
}
