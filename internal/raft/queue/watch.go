package queue

import (
	"context"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/straggler"
)

// Watches follow the queues in which the managers of a node have slots. Managers that share them
// follow each queue once, so the cost of a change does not grow with the number of managers. Use
// NewWatches to create them. They are safe for concurrent use.
type Watches struct {
	replica    replica.Replica
	stragglers *straggler.Tracker // see Manager.ReportTo

	mu     sync.Mutex // guards queues, and the users of each watch
	queues map[queueName]*watch
}

// NewWatches returns watches of the queues in r.
func NewWatches(r replica.Replica) *Watches {
	return &Watches{replica: r, queues: make(map[queueName]*watch)}
}

// use returns the watch of a queue for a new slot. Call release when the slot has ended.
func (ws *Watches) use(name queueName) *watch {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	w := ws.queues[name]
	if w == nil {
		w = &watch{name: name, replica: ws.replica, slots: make(map[uint64][]*Slot)}
		w.cancel = ws.replica.Listen(name.name, w.look)
		ws.queues[name] = w
	}
	w.users++
	return w
}

func (ws *Watches) release(w *watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	if w.users--; w.users == 0 {
		delete(ws.queues, w.name)
		w.cancel()
	}
}

// watch follows one queue. After a change it looks only at the slots that the change can affect:
// those that were withdrawn, and those at the head.
type watch struct {
	name    queueName
	replica replica.Replica
	users   int // slots that have not ended; guarded by Watches.mu
	cancel  func()

	mu sync.Mutex // guards the fields below; taken within View
	// slots are indexed by token. Several managers have the same slot if they use the same session.
	slots    map[uint64][]*Slot
	added    []uint64 // tokens of the slots that were added since the last look
	revision uint64   // of the queue at the last look
	// reach is the highest n of all calls of Await. Where all slots hold, only the first reach of
	// them have their exact position. The others may be closer to the head than they know.
	reach    int
	stale    bool // the next look is needed even if the queue has not changed
	looks    uint64
	compared uint64 // slots in all looks; tests limit it
}

// losses are the slots whose contexts a look must end.
type losses struct {
	revoked []*Slot
	gone    []goneSlot
}

type goneSlot struct {
	*Slot
	cause error
}

// look compares the queue with the slots. It wakes those whose turn it is, and ends the contexts of
// those that were revoked or are not in the queue any more.
func (w *watch) look() {
	var l losses
	w.replica.View(func(m *state.Machine) {
		w.mu.Lock()
		defer w.mu.Unlock()

		q, _ := m.Queue(w.name.kind, w.name.name)
		if q.Revision == w.revision && !w.stale {
			return
		}
		w.looks++

		if withdrawals, ok := m.Withdrawals(w.name.kind, w.name.name, w.revision); ok {
			w.compareChanged(m, q, withdrawals, &l)
		} else {
			w.compareAll(m, q, &l)
		}
		w.revision, w.stale, w.added = q.Revision, false, w.added[:0]
	})

	for _, s := range l.revoked {
		s.revoke()
	}
	for _, s := range l.gone {
		s.cancel(s.cause)
		s.end(lost(s.cause))
	}
}

// compareChanged compares the slots that were withdrawn or added, and those at the head. mu is held.
func (w *watch) compareChanged(m *state.Machine, q state.Queue, withdrawals []state.Withdrawal, l *losses) {
	for _, withdrawal := range withdrawals {
		if withdrawal.Removed {
			w.missing(m, withdrawal.Token, l)
		} else {
			l.revoked = append(l.revoked, w.slots[withdrawal.Token]...)
		}
	}

	holding := q.Holding()
	for _, token := range w.added {
		if i, ok := q.Find(token); ok {
			w.found(q.Slots[i], i, holding, l)
		} else {
			w.missing(m, token, l)
		}
	}

	head := holding
	if q.Slots[0].Limit == 0 { // all slots hold
		head = min(head, w.reach)
	}
	for i, slot := range q.Slots[:head] {
		w.found(slot, i, holding, l)
	}
}

// compareAll compares every slot. mu is held.
func (w *watch) compareAll(m *state.Machine, q state.Queue, l *losses) {
	holding := q.Holding()
	for i, slot := range q.Slots {
		w.found(slot, i, holding, l)
	}

	for token, slots := range w.slots {
		if slots[0].look != w.looks {
			w.missing(m, token, l)
		}
	}
}

// found notes that the queue has a slot at this position. mu is held.
func (w *watch) found(slot *state.Slot, position, holding int, l *losses) {
	w.compared++
	for _, s := range w.slots[slot.Token] {
		s.look, s.position, s.holds = w.looks, position, position < holding
		if slot.Revoked {
			l.revoked = append(l.revoked, s)
		} else {
			w.grant(s)
		}
	}
}

// missing notes that the queue has no slot with this token. mu is held.
func (w *watch) missing(m *state.Machine, token uint64, l *losses) {
	w.compared++
	for _, s := range w.slots[token] {
		if !s.leaving {
			s.setLeaving()
			l.gone = append(l.gone, goneSlot{s, s.lossCause(m)})
		}
	}
}

// grant ends the waits for the position that s has. mu is held.
func (w *watch) grant(s *Slot) {
	s.waits = slices.DeleteFunc(s.waits, func(wait *wait) bool {
		granted := s.holds && s.position < wait.n
		if granted && !(mutation.Bug(mutation.WaiterForgotten) && w.looks%8 == 0) {
			s.granted.Store(true)
			close(wait.done)
		}
		return granted
	})
}

// add begins to follow a slot that has entered the queue.
func (w *watch) add(s *Slot) {
	w.mu.Lock()
	w.slots[s.token] = append(w.slots[s.token], s)
	w.added, w.stale = append(w.added, s.token), true
	s.position = int(s.result.Position)
	s.holds = s.result.Limit == 0 || s.result.Position < s.result.Limit
	w.mu.Unlock()

	w.look()
}

// remove ends what add began. It returns false if that has happened before.
func (w *watch) remove(s *Slot) bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	first := !s.gone
	s.gone = true

	others := slices.DeleteFunc(w.slots[s.token], func(other *Slot) bool { return other == s })
	if len(others) > 0 {
		w.slots[s.token] = others
	} else {
		delete(w.slots, s.token)
	}
	return first
}

// cancelOthers ends the contexts that other managers of this node have for a slot that is leaving.
func (w *watch) cancelOthers(s *Slot) {
	w.mu.Lock()
	same := slices.Clone(w.slots[s.token])
	w.mu.Unlock()

	for _, other := range same {
		other.cancel(ErrLost) // the context of s has ended already
	}
}

func (w *watch) addWait(s *Slot, new *wait) {
	w.mu.Lock()
	if new.n > w.reach {
		w.reach, w.stale = new.n, true
	}
	s.waits = append(s.waits, new)
	w.grant(s)
	uncertain := w.stale && s.holds && len(s.waits) > 0 // s may be within the new reach
	w.mu.Unlock()

	if uncertain {
		w.look()
	}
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
