package backend

import (
	"math"
	"slices"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/raft/state"
)

// Filter says which slots a request asks for, in addition to the client's own slots.
type Filter struct {
	Name  string // Self applies only to slots with this name; "": to all of the client's
	After uint64 // the number of slots to skip
	First uint64 // the number of slots from there; 0: all
	Token uint64 // only the slot with this token, if not 0
}

// ownOnly asks only for the client's own slots.
var ownOnly = Filter{After: math.MaxUint64}

// has reports whether the request asks for a slot.
func (f Filter) has(s client.Slot) bool {
	i := uint64(s.Position)
	if f.Token != 0 {
		return s.Token == f.Token || s.LeadToken == f.Token
	}
	return s.Self || i >= f.After && (f.First == 0 || i-f.After < f.First)
}

// positions returns, in order, the positions of the slots that the request may ask for. The cost of
// a request depends on their number, not on the length of the queue.
func (f Filter) positions(m *state.Machine, q state.Queue, by Requester) (positions []int) {
	if f.Token != 0 {
		if i, ok := q.Find(f.Token); ok {
			return []int{i}
		}
		return nil
	}

	for i := f.After; i < uint64(len(q.Slots)) && (f.First == 0 || i-f.After < f.First); i++ {
		positions = append(positions, int(i))
	}
	if len(positions) == len(q.Slots) {
		return positions
	}

	for _, session := range by.sessions(m) {
		for token := range m.SessionTokens(session, q.Kind, q.Name) {
			i, _ := q.Find(token)
			positions = append(positions, i)
		}
	}
	slices.Sort(positions)
	return slices.Compact(positions)
}

// Apply removes the slots from q that f does not ask for.
func (f Filter) Apply(q *client.Queue) {
	all := q.Slots
	q.Slots = make([]client.Slot, 0, len(all))
	for _, s := range all {
		s.Self = s.Self && (f.Name == "" || s.Name == f.Name)
		if f.has(s) {
			q.Slots = append(q.Slots, s)
		} else {
			q.Omitted++
		}
	}
}
