package queue

import (
	"slices"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// KnownLeader returns the node that leads a group according to this node's copy of the state, which
// may be old. It returns "" if there is none for which [Manager.Leads] could be true. It does not
// block.
func (m *Manager) KnownLeader(group string) (node string) {
	_, node = m.firstOf(group)
	return node
}

// Leads reports whether a slot of m is the first of a group now. It does not block, and does not ask
// the cluster.
//
// A slot that has held at the first position keeps it until it leaves the queue, so an old copy of the
// state is enough for that. The slot's context ends before the slot leaves (S11, S13).
func (m *Manager) Leads(group string) bool {
	token, node := m.firstOf(group)
	if node == "" || mutation.Bug(mutation.LeadByCopy) {
		return node == m.name
	}

	m.watches.mu.Lock()
	w := m.watches.queues[queueName{statepb.QueueName_GROUP, group}]
	m.watches.mu.Unlock()
	if w == nil {
		return false
	}

	var own *Slot
	w.mu.Lock()
	if i := slices.IndexFunc(w.slots[token], func(s *Slot) bool { return s.manager == m && !s.leaving }); i >= 0 {
		own = w.slots[token][i]
	}
	w.mu.Unlock()
	return own != nil && own.ctx.Err() == nil
}

// firstOf returns the first slot of a group in this node's copy, if it holds and is not revoked. It
// ignores the slot of a client, which a handle on another node can give up.
func (m *Manager) firstOf(group string) (token uint64, node string) {
	_ = m.replica.View(func(machine *state.Machine) { // without a state there is no such slot
		q, _ := machine.Queue(statepb.QueueName_GROUP, group)
		if len(q.Slots) == 0 || q.Holding() == 0 || q.Slots[0].Revoked {
			return
		}
		if owner, client := machine.SessionOwner(q.Slots[0].Session); client == "" {
			token, node = q.Slots[0].Token, owner
		}
	})
	return token, node
}
