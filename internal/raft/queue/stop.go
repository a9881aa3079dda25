package queue

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/wakeup"
)

// holderPoll is the time between two looks at a holder that is stopping.
const holderPoll = 2 * time.Millisecond

// stopState says how far the orderly stop of a manager has come.
type stopState struct {
	functions, all atomic.Bool                     // StopFunctions and StopAll were called
	handled        atomic.Pointer[<-chan struct{}] // see StopFunctions

	over   context.Context // ends with FinishStop
	finish context.CancelFunc
}

// StopFunctions begins an orderly stop. It ends the contexts of the slots that have functions (see
// [Slot.BeginFunction]) with ErrSessionEnded, and returns those slots. They keep their positions.
// Other slots continue to work, because work that is finishing may need them. The caller closes
// handled when it no longer waits for the handlers of messages.
func (m *Manager) StopFunctions(handled <-chan struct{}) Holders {
	m.stop.handled.Store(&handled)
	m.stop.functions.Store(true)

	slots := slices.DeleteFunc(m.slots(), func(s *Slot) bool { return !s.hasFunction.Load() })
	for _, s := range slots {
		s.cancel(outcome.ErrSessionEnded)
	}
	return slots
}

// AwaitHandlers blocks during an orderly stop until the node's handlers have finished, or their time
// is over. They may be working on behalf of a function that has returned.
func (s *Slot) AwaitHandlers() {
	if handled := s.manager.stop.handled.Load(); handled != nil {
		<-*handled
	}
}

// StopAll ends the contexts of all slots with ErrSessionEnded, and refuses new ones with ErrClosed.
// It returns the slots that the program may be working with. They keep their positions.
func (m *Manager) StopAll() Holders {
	m.stop.all.Store(true)

	slots := m.slots()
	for _, s := range slots {
		s.cancel(outcome.ErrSessionEnded)
	}
	return slices.DeleteFunc(slots, func(s *Slot) bool {
		position, _ := s.Position()
		return position != 0 && !s.granted.Load()
	})
}

// FinishStop notes that the owner no longer waits for its work.
func (m *Manager) FinishStop() { m.stop.finish() }

// AwaitStop blocks between StopFunctions and FinishStop, or until ctx ends.
func (m *Manager) AwaitStop(ctx context.Context) {
	if m.stop.functions.Load() {
		select {
		case <-m.stop.over.Done():
		case <-ctx.Done():
		}
	}
}

// slots returns the manager's slots that are in their queues.
func (m *Manager) slots() (all []*Slot) {
	m.watches.mu.Lock()
	watches := slices.Collect(maps.Values(m.watches.queues))
	m.watches.mu.Unlock()

	for _, w := range watches {
		w.mu.Lock()
		for _, slots := range w.slots {
			all = append(all, slots...)
		}
		w.mu.Unlock()
	}
	return slices.DeleteFunc(all, func(s *Slot) bool { return s.manager != m })
}

// Holders are slots whose owners were asked to stop.
type Holders []*Slot

// slotKey finds the *Slot that a context is derived from.
type slotKey struct{}

// Except returns h without the slot from whose context ctx is derived.
func (h Holders) Except(ctx context.Context) Holders {
	own, _ := ctx.Value(slotKey{}).(*Slot)
	return slices.DeleteFunc(slices.Clone(h), func(s *Slot) bool { return s == own })
}

// Wait blocks until each slot is given up or lost, or until ctx ends. It does not wait for commits.
func (h Holders) Wait(ctx context.Context) {
	for _, s := range h {
		for !s.isLeaving() {
			if !wakeup.Sleep(ctx, holderPoll) {
				return
			}
		}
	}
}

// Working returns the sorted names of the work that Wait would wait for.
func (h Holders) Working() (names []string) {
	for _, s := range h {
		if !s.isLeaving() {
			names = append(names, s.describeWork())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
