package state

import (
	"slices"
	"sort"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Withdrawal is the removal of a slot from its queue, or the request to release it (S13).
type Withdrawal struct {
	Revision uint64
	Token    uint64
	Removed  bool // otherwise the slot was revoked, and is still in the queue
}

// maxWithdrawals is how many withdrawals a queue remembers.
const maxWithdrawals = 64

// withdrawals are the latest withdrawals of one queue. They let a node follow a long queue without
// comparing all slots after each change. They are not replicated: snapshots leave them out, and no
// command depends on them.
type withdrawals struct {
	since uint64       // the list is complete after this revision; 0 if that is unknown
	list  []Withdrawal // in order
}

func (w *withdrawals) add(next Withdrawal) {
	if len(w.list) == maxWithdrawals {
		const forgotten = maxWithdrawals / 2
		w.since = w.list[forgotten-1].Revision
		w.list = slices.Delete(w.list, 0, forgotten)
	}
	w.list = append(w.list, next)
}

// Withdrawals returns the withdrawals from a queue after a revision of that queue, in order. It
// returns false if they are not known: the queue is gone, was created or restored since, or has
// changed too often. The result is valid until the next Apply.
func (m *Machine) Withdrawals(kind statepb.QueueName_Kind, name string, after uint64) ([]Withdrawal, bool) {
	q, ok := m.queues[kind].Get(name)
	if ok && after == q.Revision {
		return nil, true
	}
	if !ok || q.withdrawals.since == 0 || after < q.withdrawals.since || after > q.Revision {
		return nil, false
	}

	list := q.withdrawals.list
	first := sort.Search(len(list), func(i int) bool { return list[i].Revision > after })
	return list[first:], true
}
