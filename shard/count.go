package shard

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
)

// yieldPatience is how long a new worker waits for workers with a different count to leave. A worker
// waits only if its own count matches the set's journals.
const yieldPatience = 30 * time.Second

// agree waits until all workers ahead of slot use this worker's count. So two workers with
// different counts never both start. It fails if the first worker uses a different count and does
// not yield. If a later worker uses a different count, agree waits, because that worker fails
// its own check and leaves. The same applies to the prefix of Each.
func (w *worker) agree(slot *queue.Slot) error {
	defer w.replica.Listen(w.set.group, w.mailbox.signal)()

	for patience := time.After(yieldPatience); ; {
		var ahead []*state.Slot
		found := false
		w.replica.View(func(m *state.Machine) {
			q, _ := m.Queue(statepb.QueueName_GROUP, w.set.group)
			if i, ok := q.Find(slot.Token()); ok {
				ahead, found = slices.Clone(q.Slots[:i]), true
			}
		})

		differs := slices.IndexFunc(ahead, func(s *state.Slot) bool { return w.set.checkWorkers(s) != nil })
		if differs == 0 && (patience == nil || !w.set.displaces(ahead)) {
			return w.set.checkWorkers(ahead[0])
		}
		if err := w.set.checkKeys(ahead); err != nil {
			return err
		}
		if differs < 0 && found && !slices.ContainsFunc(ahead, w.set.hasOtherKeys) {
			return nil
		}

		select {
		case <-w.mailbox.wake:
		case <-patience:
			patience = nil
		case <-slot.Context().Done():
			return outcome.ErrSessionEnded // join again
		case <-w.ctx.Done():
			return context.Cause(w.ctx)
		}
	}
}

// displaces reports whether the given workers, which use a different count, will stop in favor of a
// worker of s; see checkCount.
func (s *Set) displaces(workers []*state.Slot) bool {
	stays := func(slot *state.Slot) bool {
		w := record.DecodeWorker(slot)
		return w.Count == 0 || w.Serves && !w.Leaving
	}
	return s.journalCount() == s.count && !slices.ContainsFunc(workers, stays)
}

// checkCount stops this worker if its count is wrong: another worker has a different count that
// matches the set's journals. It does nothing while any worker has a shard that runs well.
func (m *localMember) checkCount() {
	if m.isLeaving() || slices.ContainsFunc(m.view.Members(), func(w record.Member) bool { return w.Serves }) {
		return
	}

	for _, w := range m.view.Members() {
		if w.Count != 0 && w.Count != m.set.count && w.Count == m.set.journalCount() {
			m.yielded = &CountError{Count: m.set.count, Actual: w.Count, Node: w.Node}
			m.stop()
		}
	}
}

// journalCount returns the count with which the set's journals were written, 0 if that is unknown.
func (s *Set) journalCount() int {
	count, _ := journal.StoredCount(s.manager.replica.Context(), s.journalStore(), s.name)
	return count
}
