package kv

import (
	"container/list"
	"context"
	"sync"
)

// turns orders the callers of Update that compete for a key. It only saves attempts: the condition
// of each write keeps updates correct, also when turns overlap. The zero value is ready to use, and
// it is safe for concurrent use.
type turns struct {
	mu     sync.Mutex            // guards queues, and the queues and turns in it
	queues map[string]*turnQueue // by key, while a turn runs
}

// turnQueue has the turns of one key. A turn waits only while another one runs.
type turnQueue struct {
	running int
	waiting list.List // of *turn, in order of arrival
}

// turn is the permission for one attempt.
type turn struct {
	key     string
	started chan struct{} // closed when the turn begins to run
	running bool
}

// contended reports whether callers take turns for the key.
func (ts *turns) contended(key string) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.queues[key] != nil
}

// take waits for a turn, which the caller must end. It returns false if ctx ends first.
func (ts *turns) take(ctx context.Context, key string) (*turn, bool) {
	t := &turn{key: key, started: make(chan struct{})}

	ts.mu.Lock()
	q := ts.queues[key]
	if q == nil {
		if ts.queues == nil {
			ts.queues = make(map[string]*turnQueue)
		}
		q = &turnQueue{}
		ts.queues[key] = q
	}
	position := q.waiting.PushBack(t)
	if q.running == 0 {
		q.startNext()
	}
	ts.mu.Unlock()

	select {
	case <-t.started:
		return t, true
	case <-ctx.Done():
	}

	ts.mu.Lock()
	q.waiting.Remove(position)
	ts.mu.Unlock()
	ts.end(t, false) // it may have started meanwhile
	return nil, false
}

// end ends a turn, unless it has ended already. The next one starts when no other runs.
//
// If the caller has failed, two more start in any case. The others may fail for the same reason,
// such as a counter at its limit, and then learn that in a logarithmic number of rounds.
func (ts *turns) end(t *turn, failed bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if !t.running {
		return
	}

	q := ts.queues[t.key]
	t.running = false
	q.running--

	switch {
	case failed:
		q.startNext()
		q.startNext()
	case q.running == 0:
		q.startNext()
	}
	if q.running == 0 {
		delete(ts.queues, t.key)
	}
}

// startNext starts the first waiting turn, if there is one.
func (q *turnQueue) startNext() {
	first := q.waiting.Front()
	if first == nil {
		return
	}

	t := q.waiting.Remove(first).(*turn)
	t.running = true
	q.running++
	close(t.started)
}
