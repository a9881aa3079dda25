package queue

import (
	"context"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/straggler"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
)

// Watches follow the queues in which the managers of a node have slots. Managers that share them
// follow each queue once, so the cost of a change does not grow with the number of managers. Use
// NewWatches to create them. They are safe for concurrent use.
type Watches struct {
	replica    replica.Replica
	stragglers *straggler.Tracker // see Manager.ReportTo
	drain      *draining.Node     // see Manager.FollowDrain; nil without it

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

// watch follows one queue. After each change it checks the queue; the code calls such a check a
// look. A look examines only the slots that the change can affect: slots that were removed or
// revoked, and slots that have begun to hold or have reached an awaited position.
type watch struct {
	name    queueName
	replica replica.Replica
	users   int // slots that have not ended; guarded by Watches.mu
	cancel  func()

	mu sync.Mutex // guards the fields below; may be taken inside View
	// slots are indexed by token. Several managers have the same slot if they use the same session.
	slots    map[uint64][]*Slot
	unsure   []uint64    // tokens of the slots that the next look must find, even without a change
	revision uint64      // the queue's revision at the last look; 0 if it had no slots
	holding  int         // at the last look
	awaited  map[int]int // the number of calls of Await that block, by their n
	looks    uint64
	compared uint64 // the number of slots examined in all looks; tests check it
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

// look compares the replicated queue with this node's slots. It wakes the slots whose turn has
// come, and ends the contexts of slots that were revoked or removed.
func (w *watch) look() {
	var l losses
	w.replica.View(func(m *state.Machine) {
		w.mu.Lock()
		defer w.mu.Unlock()

		q, _ := m.Queue(w.name.kind, w.name.name)
		if q.Revision == w.revision && len(w.unsure) == 0 {
			return
		}
		w.looks++

		if withdrawals, ok := m.Withdrawals(w.name.kind, w.name.name, w.revision); ok {
			w.compareChanged(m, q, withdrawals, &l)
		} else if w.revision != 0 { // otherwise all slots of this node are new
			w.compareAll(m, q, &l)
		}
		w.compareUnsure(m, q, &l)
		w.revision, w.holding = q.Revision, q.Holding()
	})

	for _, s := range l.revoked {
		s.revoke()
	}
	for _, s := range l.gone {
		s.cancel(s.cause)
		s.end(lost(s.cause))
	}
}

// compareChanged examines the slots that were withdrawn, have begun to hold, or have reached an
// awaited position. The stored positions of other slots may be out of date. mu is held.
func (w *watch) compareChanged(m *state.Machine, q state.Queue, withdrawals []state.Withdrawal, l *losses) {
	removed := 0 // no slot has moved up by more than this
	for _, withdrawal := range withdrawals {
		if withdrawal.Removed {
			removed++
			w.missing(m, withdrawal.Token, l)
		} else {
			l.revoked = append(l.revoked, w.slots[withdrawal.Token]...)
		}
	}

	unchanged := min(w.holding-removed, q.Holding()) // the slots before this position already held at the last look
	for n := range w.awaited {
		w.compareRange(q, n-removed, min(n, unchanged), l)
	}
	w.compareRange(q, unchanged, q.Holding(), l)
}

// compareRange compares the slots in q[from:to]; from may be negative. mu is held.
func (w *watch) compareRange(q state.Queue, from, to int, l *losses) {
	holding := q.Holding()
	for i := max(from, 0); i < to; i++ {
		w.found(q.Slots[i], i, holding, l)
	}
}

// compareUnsure compares the slots in w.unsure, and empties it. mu is held.
func (w *watch) compareUnsure(m *state.Machine, q state.Queue, l *losses) {
	for _, token := range w.unsure {
		if i, ok := q.Find(token); ok {
			w.compareRange(q, i, i+1, l)
		} else {
			w.missing(m, token, l)
		}
	}
	w.unsure = w.unsure[:0]
}

// compareAll compares every slot. mu is held.
func (w *watch) compareAll(m *state.Machine, q state.Queue, l *losses) {
	w.compareRange(q, 0, len(q.Slots), l)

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
		s.noteToken(slot, s.holds)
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

// grant ends the calls of Await that the current position of s satisfies. mu is held.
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
	w.unsure = append(w.unsure, s.token)
	s.position = int(s.result.Position)
	s.holds = s.result.Limit == 0 || s.result.Position < s.result.Limit
	w.mu.Unlock()

	w.look()
}

// remove stops following a slot. It returns false if the slot was already removed.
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
	for _, other := range same {
		other.endHeld()
	}
	w.mu.Unlock()

	for _, other := range same {
		other.cancel(ErrLost) // no effect on s itself, whose context has already ended
	}
}

// addWait grants a wait now, or makes a later look grant it. Call removeWait in both cases.
func (w *watch) addWait(s *Slot, new *wait) {
	w.mu.Lock()
	s.waits = append(s.waits, new)
	w.grant(s)

	if new.blocks = slices.Contains(s.waits, new); new.blocks {
		if w.awaited == nil {
			w.awaited = make(map[int]int)
		}
		w.awaited[new.n]++
	}

	unsure := s.holds && new.blocks // s may have moved up since it was last compared
	if unsure {
		w.unsure = append(w.unsure, s.token)
	}
	w.mu.Unlock()

	if unsure {
		w.look()
	}
}

func (w *watch) removeWait(s *Slot, gone *wait) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if !gone.blocks {
		return
	}
	s.waits = slices.DeleteFunc(s.waits, func(other *wait) bool { return other == gone })
	if w.awaited[gone.n]--; w.awaited[gone.n] == 0 {
		delete(w.awaited, gone.n)
	}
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
		return ErrRevoked // revoking a waiter removes its slot
	}
	return ErrLost
}
