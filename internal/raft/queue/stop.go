package queue

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// holderPoll is the interval at which Wait checks a holder that is stopping.
const holderPoll = 2 * time.Millisecond

// stopState says how far the orderly stop of a manager has come.
type stopState struct {
	begun, all atomic.Bool                     // BeginStop and StopAll were called
	late       atomic.Bool                     // between AdmitLate and StopLate
	handled    atomic.Pointer[<-chan struct{}] // see BeginStop

	over   context.Context // ends with FinishStop
	finish context.CancelFunc
}

// BeginStop begins an orderly stop: no further function starts (see [Slot.BeginFunction]). It returns
// the slots that have functions. All slots continue to work, because work that is finishing may need
// them. The caller closes handled when it no longer waits for the handlers of messages.
func (m *Manager) BeginStop(handled <-chan struct{}) Holders {
	m.stop.handled.Store(&handled)
	m.stop.begun.Store(true)
	return m.Functions()
}

// Functions returns the slots that have functions.
func (m *Manager) Functions() Holders {
	return slices.DeleteFunc(m.slots(), func(s *Slot) bool { return !s.hasFunction() })
}

// AwaitHandlers blocks during an orderly stop until the node's handlers have finished, or their time is
// over. The handlers may be working on behalf of a function that has returned.
func (s *Slot) AwaitHandlers() {
	if handled := s.manager.stop.handled.Load(); handled != nil {
		<-*handled
	}
}

// StopAll ends the contexts of all slots with ErrSessionEnded, and refuses new ones with ErrClosed.
// It returns the slots that the program may be working with. They keep their positions.
func (m *Manager) StopAll() Holders {
	m.stop.all.Store(true)

	slots := slices.DeleteFunc(m.slots(), func(s *Slot) bool { return !m.stop.refuses(s) })
	Holders(slots).Stop()
	return slices.DeleteFunc(slots, func(s *Slot) bool { return !s.mayBeInUse() })
}

// AdmitLate lets handlers of late messages (drain.IsLate) take new slots after StopAll. Later calls
// of StopAll do not end those slots either.
func (m *Manager) AdmitLate() { m.stop.late.Store(true) }

// StopLate is StopAll without the exemption of AdmitLate.
func (m *Manager) StopLate() Holders {
	m.stop.late.Store(false)
	return m.StopAll()
}

// refuses reports whether the stop has progressed so far that slot must be refused.
func (s *stopState) refuses(slot *Slot) bool { return s.all.Load() && !(slot.late && s.late.Load()) }

// Holds reports whether the program may be working with a slot whose lease is still valid.
func (m *Manager) Holds() bool {
	return slices.ContainsFunc(m.slots(), func(s *Slot) bool { return s.lease.Err() == nil && s.mayBeInUse() })
}

// mayBeInUse reports whether the owner may know that the slot holds, and so may be working with it.
func (s *Slot) mayBeInUse() bool {
	if s.granted.Load() {
		return true
	}

	position, _ := s.Position()
	return position == 0
}

// FinishStop notes that the owner no longer waits for its work.
func (m *Manager) FinishStop() { m.stop.finish() }

// AwaitStop blocks between BeginStop and FinishStop, or until ctx ends.
func (m *Manager) AwaitStop(ctx context.Context) {
	if m.stop.begun.Load() {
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

// Holders are slots that a stop waits for.
type Holders []*Slot

// slotKey finds the *Slot that a context is derived from.
type slotKey struct{}

// Except returns h without the slot from whose context ctx is derived.
func (h Holders) Except(ctx context.Context) Holders {
	own, _ := ctx.Value(slotKey{}).(*Slot)
	return slices.DeleteFunc(slices.Clone(h), func(s *Slot) bool { return s == own })
}

// Stop ends the contexts of the slots with ErrSessionEnded. They keep their positions.
func (h Holders) Stop() {
	for _, s := range h {
		s.cancel(outcome.ErrSessionEnded)
	}
}

// AnyFunctionRuns reports whether a slot has a function whose context has not ended.
func (h Holders) AnyFunctionRuns() bool {
	return slices.ContainsFunc(h, func(s *Slot) bool {
		ctx := s.function.Load()
		return ctx != nil && (*ctx).Err() == nil
	})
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
