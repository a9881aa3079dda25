package queue

import (
	"cmp"

	"github.com/kith-go/kith/internal/raft/state"
)

// FencingToken returns the same as Token, unless the slot received a new token when it began to
// lead a group.
func (s *Slot) FencingToken() uint64 {
	if s.fencing.Load() == 0 { // the caller may have read a state that the watch has not seen yet
		_ = s.manager.replica.View(func(m *state.Machine) { // without a state, the slot does not hold
			q, _ := m.Queue(s.name.kind, s.name.name)
			if i, ok := q.Find(s.token); ok {
				s.noteToken(q.Slots[i], i < q.Holding())
			}
		})
	}
	return cmp.Or(s.fencing.Load(), s.token)
}

// noteToken keeps the fencing token of a slot that holds, so that it outlasts the slot.
func (s *Slot) noteToken(stored *state.Slot, holds bool) {
	if holds {
		s.fencing.Store(stored.FencingToken())
	}
}
