package backend

import "github.com/kith-go/kith/internal/raft/state"

// Revision returns the revision of the node's copy of the state, 0 while there is none.
func (s State) Revision() (revision uint64) {
	_ = s.replica.View(func(m *state.Machine) { revision = m.Revision() })
	return revision
}
