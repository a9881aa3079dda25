package queue

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
)

// watch follows one queue for the slots of a Manager.
type watch struct {
	name    queueName
	replica replica.Replica
	users   int // slots that have not ended; guarded by Manager.mu
	cancel  func()

	mu       sync.Mutex       // guards the fields below; taken within View
	slots    map[uint64]*Slot // by token
	looks    uint64
	revision uint64 // of the queue at the last look
}

func newWatch(r replica.Replica, name queueName) *watch {
	w := &watch{name: name, replica: r, slots: make(map[uint64]*Slot)}
	w.cancel = r.Listen(name.name, w.look)
	return w
}

// look compares the queue with the slots. It wakes those whose turn it is, and ends the contexts of those that were
// revoked or are not in the queue any more.
func (w *watch) look() {
	revoked, gone := make(map[*Slot]bool), make(map[*Slot]error)
	w.replica.View(func(m *state.Machine) {
		w.mu.Lock()
		defer w.mu.Unlock()
		q, _ := m.Queue(w.name.kind, w.name.name)
		if q.Revision == w.revision {
			return
		}
		w.revision = q.Revision
		w.looks++
		holding := q.Holding()
		found := 0
		for i, slot := range q.Slots {
			if found == len(w.slots) {
				break
			}
			s := w.slots[slot.Token]
			if s == nil {
				continue
			}
			found++
			s.look, s.position, s.holds = w.looks, i, i < holding
			if slot.Revoked {
				revoked[s] = true
			} else {
				w.grant(s)
			}
		}
		for _, s := range w.slots {
			if s.look != w.looks && !s.leaving {
				s.leaving = true
				gone[s] = s.lossCause(m)
			}
		}
	})
	for s := range revoked {
		s.cancel(ErrRevoked)
	}
	for s, cause := range gone {
		s.cancel(cause)
		s.end(lost(cause))
	}
}

// grant ends the waits for the position that s has. mu is held.
func (w *watch) grant(s *Slot) {
	s.waits = slices.DeleteFunc(s.waits, func(wait *wait) bool {
		granted := s.holds && s.position < wait.n
		if granted && !(mutation.Bug(mutation.WaiterForgotten) && w.looks%8 == 0) {
			close(wait.done)
		}
		return granted
	})
}

// add begins to follow a slot that has entered the queue.
func (w *watch) add(s *Slot) {
	w.mu.Lock()
	w.slots[s.token] = s
	s.holds = s.result.Limit == 0 || s.result.Position < s.result.Limit
	w.revision = math.MaxUint64 // look again
	w.mu.Unlock()
	w.look()
}

// remove ends what add began. It returns false if that has happened before.
func (w *watch) remove(s *Slot) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	first := !s.gone
	s.gone = true
	if w.slots[s.token] == s {
		delete(w.slots, s.token)
	}
	return first
}

func (w *watch) addWait(s *Slot, new *wait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.waits = append(s.waits, new)
	w.grant(s)
}

func (w *watch) removeWait(s *Slot, gone *wait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.waits = slices.DeleteFunc(s.waits, func(other *wait) bool { return other == gone })
}

// lossCause returns why a slot is not in the queue although its owner did not leave.
func (w *watch) lossCause(s *Slot) error {
	cause := ErrLost
	w.replica.View(func(m *state.Machine) {
		w.mu.Lock()
		defer w.mu.Unlock()
		cause = s.lossCause(m)
	})
	return cause
}

// lossCause is watch.lossCause for the state m. watch.mu is held.
func (s *Slot) lossCause(m *state.Machine) error {
	if err := context.Cause(s.session.Context); err != nil {
		return err
	}
	if _, ok := m.Session(s.session.ID); !ok {
		return outcome.ErrSessionEnded
	}
	if !s.holds {
		return ErrRevoked // removes slots that wait
	}
	return ErrLost
}
