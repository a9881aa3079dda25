package state

import (
	"strings"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// SessionEnd is why a session has ended.
type SessionEnd uint8

const (
	// SessionOpen: it has not ended.
	SessionOpen SessionEnd = iota
	// SessionClosed: its owner has ended it.
	SessionClosed
	// SessionLost: the leader has ended it, because it was not renewed or because the owner's process has died.
	SessionLost
	// SessionReplaced: the node that owned it has started again.
	SessionReplaced
)

// Event is a change that belongs in the timeline. If Queue is empty, the event is about a session.
// Otherwise a holder has lost a lock, a member has left a group, a holder was asked to release its
// slot, or an empty group has gained a leader.
type Event struct {
	Index   uint64 // of the entry
	Session uint64
	Node    string // the node that owned the session, or opened it for a client
	Client  bool   // the session belonged to a remote client
	End     SessionEnd

	Kind  statepb.QueueName_Kind
	Queue string
	// Member is the name of the slot's holder. Next is the new holder of the lock or leader of the
	// group, or "" if there is none.
	Member, Next string
	Revoked      bool // the holder was asked to release the slot
	Joined       bool // Member has joined a group that was empty, and leads it

	first bool // the slot was the first one
	kept  int  // how many of the slots that held a lock are left
}

// SlotName returns the name of a slot's member without the number that distinguishes several slots with the same name.
func SlotName(member string) string {
	name, number, _ := strings.CutLast(member, "#")
	if number == "" || strings.Trim(number, "0123456789") != "" {
		return member
	}
	return name
}

// sessionEvent returns the event of a session that ends.
func (m *Machine) sessionEvent(s Session, end SessionEnd) Event {
	return Event{Index: m.index, Session: s.ID, Node: m.NodeName(s.Member), Client: s.Client != "", End: end}
}

// loss fills in e for a queue that is about to lose slots: the first count slots in q[from:] for
// which gone returns true. It returns false if none of these slots holds.
func (e Event) loss(q Queue, from, count int, gone func(*Slot) bool) (Event, bool) {
	lost := 0
	for i := from; i < q.Holding() && lost < count; i++ {
		if !gone(q.Slots[i]) {
			continue
		}
		if lost++; lost == 1 {
			e.Kind, e.Queue, e.Member, e.first = q.Kind, q.Name, SlotName(q.Slots[i].Member), i == 0
		}
	}

	if q.Kind == statepb.QueueName_LOCK {
		e.kept = q.Holding() - lost
	}
	return e, lost > 0
}

// recordLoss records e after the slots were removed.
func (m *Machine) recordLoss(e Event) {
	if isShardQueue(e.Queue) { // the workers record one event for each rebalance
		return
	}

	q, _ := m.Queue(e.Kind, e.Queue)
	next := e.kept // the lock's first new holder, or the group's first member
	if next < q.Holding() && (e.first || e.Kind == statepb.QueueName_LOCK) {
		e.Next = SlotName(q.Slots[next].Member)
	}
	m.out.Events = append(m.out.Events, e)
}

// recordJoin records a new slot of q if the slot is the only member of a group.
func (m *Machine) recordJoin(q Queue, s Session) {
	if q.Kind != statepb.QueueName_GROUP || len(q.Slots) != 1 || isShardQueue(q.Name) {
		return
	}

	e := m.sessionEvent(s, SessionOpen)
	e.Kind, e.Queue, e.Member, e.Joined = q.Kind, q.Name, SlotName(q.Slots[0].Member), true
	m.out.Events = append(m.out.Events, e)
}
