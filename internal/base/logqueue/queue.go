// Package logqueue puts a bounded queue in front of a program's log handler. The handler is user
// code: it may block indefinitely, as on a full pipe, and consensus, renewals and gossip must not
// wait for it.
//
// Callers never run the handler's methods, nor the methods of the values that they log. One
// goroutine does that, in the order of the records. It exists only while there are records, so an
// idle queue has no goroutine and no timer.
package logqueue

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// capacity is the number of records that can wait. When the queue is full, new records are
	// dropped.
	capacity = 4096
	// flushTimeout is how long Flush and Close wait for the handler.
	flushTimeout = time.Second
	// blockedAfter is how long a record may wait before the log counts as blocked.
	blockedAfter = 5 * time.Second
	// levelsAge is how long the handler's answers to Enabled are used.
	levelsAge = time.Second
)

// Queue is the queue of one handler. Its methods are safe for concurrent use.
type Queue struct {
	*queue
	shared bool // another Queue owns it
}

type queue struct {
	root  slog.Handler
	start time.Time

	disabled atomic.Int64  // the highest level that root is known to ignore
	askAgain atomic.Int64  // when disabled becomes outdated, in nanoseconds since start
	dropped  atomic.Uint64 // in total

	mu      sync.Mutex // guards the fields below
	waiting []*entry   // the first one is being written
	begun   time.Time  // when the writer took waiting[0]
}

// entry is a record that waits.
type entry struct {
	ctx     context.Context
	handler *handler
	record  slog.Record
	queued  time.Time

	// The queue's mutex guards the fields below.
	droppedAfter uint64        // records that did not fit behind this one
	written      chan struct{} // nil unless Flush waits for this entry
}

// Wrap returns a logger that passes its records to the program's logger through a queue. The values
// of their attributes are read later; only slices are copied.
//
// If log has a queue already, Wrap returns log and that queue, and Close on the result does nothing.
func Wrap(log *slog.Logger) (*slog.Logger, *Queue) {
	if h, ok := log.Handler().(*handler); ok {
		return log, &Queue{queue: h.queue, shared: true}
	}

	q := &queue{root: log.Handler(), start: time.Now()}
	if q.root == slog.DiscardHandler {
		return log, &Queue{queue: q}
	}

	q.disabled.Store(math.MinInt64)
	return slog.New(&handler{queue: q, target: q.root}), &Queue{queue: q}
}

// enabled reports whether a record of this level may be wanted. If the cached levels are outdated, an
// idle queue accepts a record of any level, so that the writer asks the handler again.
func (q *queue) enabled(level slog.Level) bool {
	return int64(level) > q.disabled.Load() || int64(time.Since(q.start)) >= q.askAgain.Load()
}

// add queues a record, or counts it as dropped. It does not block.
func (q *queue) add(e *entry) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.waiting) >= capacity {
		q.waiting[len(q.waiting)-1].droppedAfter++
		q.dropped.Add(1)
		return
	}

	q.waiting = append(q.waiting, e)
	if len(q.waiting) == 1 {
		q.begun = e.queued
		go q.write(e) // Flush waits for it
	}
}

// write passes records to the handler, beginning with e, until none is left.
func (q *queue) write(e *entry) {
	for e != nil {
		q.askLevels()

		// Errors are ignored, as slog.Logger does.
		if target := e.handler.resolve(); target.Enabled(e.ctx, e.record.Level) {
			_ = target.Handle(e.ctx, e.record)
		}
		e = q.next()
	}
}

// askLevels notes which levels the handler ignores.
func (q *queue) askLevels() {
	disabled := int64(math.MinInt64)
	for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if q.root.Enabled(context.Background(), level) {
			break
		}
		disabled = int64(level)
	}
	q.disabled.Store(disabled)
	q.askAgain.Store(math.MaxInt64) // the writer asks before each record
}

// next removes the entry that was written, and returns the entry to write now, nil if there is none.
// If records were dropped after the written entry, next first returns a warning about them.
func (q *queue) next() *entry {
	q.mu.Lock()
	defer q.mu.Unlock()

	done := q.waiting[0]
	q.begun = time.Now()
	if done.droppedAfter > 0 {
		done.record = slog.NewRecord(time.Now(), slog.LevelWarn, "log records were dropped: the log was blocked or too slow", 0)
		done.record.AddAttrs(slog.Uint64("count", done.droppedAfter))
		done.ctx, done.handler, done.droppedAfter = context.Background(), &handler{target: q.root}, 0
		return done
	}

	if done.written != nil {
		close(done.written)
	}
	q.waiting[0], q.waiting = nil, q.waiting[1:]
	if len(q.waiting) > 0 {
		return q.waiting[0]
	}

	q.waiting = nil
	q.askAgain.Store(int64(time.Since(q.start) + levelsAge))
	return nil
}

// Flush waits until the records that are queued now are written, and reports whether they are. It
// waits for one second at most, and returns at once if the handler has been blocked for that long.
func (q *Queue) Flush() bool {
	q.mu.Lock()
	if len(q.waiting) == 0 {
		q.mu.Unlock()
		return true
	}

	last, limit := q.waiting[len(q.waiting)-1], flushTimeout
	if last.written == nil {
		last.written = make(chan struct{})
	}
	if time.Since(q.begun) >= flushTimeout {
		limit = 0
	}
	written := last.written
	q.mu.Unlock()

	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-written:
		return true
	case <-timer.C:
		return false
	}
}

// Close calls Flush, and then drops the remaining records, because their destination may be gone when
// the handler returns. Close does not wait any longer for a handler that blocks. The logger remains
// usable.
func (q *Queue) Close() {
	if q.shared || q.Flush() {
		return
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 {
		q.dropped.Add(uint64(len(q.waiting) - 1))
		q.waiting[0].droppedAfter = 0
		q.waiting = []*entry{q.waiting[0]}
	}
}

// Dropped returns the number of records that were lost.
func (q *Queue) Dropped() uint64 { return q.dropped.Load() }

// Problems returns a sentence while a record has waited for five seconds or more. The sentence
// never varies, so that several queues in front of one handler show up as one problem.
func (q *Queue) Problems() []string {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.waiting) == 0 || time.Since(q.waiting[0].queued) < blockedAfter {
		return nil
	}
	return []string{"the log is blocked or too slow: records wait for more than 5s, and may be dropped; " +
		"check the program that reads the log, or its disk"}
}
