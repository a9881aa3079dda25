package state

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// MaxObservers is how many observers a cluster can have. Changing it takes a new feature level (S9).
const MaxObservers = 1024

// observerBit distinguishes observer IDs from Raft IDs, and the proposer IDs of observers from the
// indexes of entries.
const observerBit = 1 << 62

// ObserverID turns a number into the ID of an observer.
func ObserverID(n uint64) uint64 { return observerBit | n&(observerBit-1) }

// IsObserverID reports whether id is an observer's ID, and not a Raft ID.
func IsObserverID(id uint64) bool { return id == ObserverID(id) }

// CheckObserver returns an error if o cannot be registered, whatever the state.
func CheckObserver(o *statepb.Observer) error {
	_, err := netip.ParseAddrPort(o.GetAddr())
	if err = cmp.Or(nameError(o.GetName()), err); err != nil {
		return fmt.Errorf("observer %d: %w", o.GetId(), err)
	}
	if !IsObserverID(o.GetId()) || o.GetMessagePort() > math.MaxUint16 {
		return fmt.Errorf("observer %d: invalid ID or message port", o.GetId())
	}
	return nil
}

// Observers returns the registered observers, by ID. The slice is read-only, and is replaced when
// the observers change.
func (m *Machine) Observers() []*statepb.Observer { return m.observers }

func (m *Machine) findObserver(id uint64) (int, bool) {
	return slices.BinarySearchFunc(m.observers, id, func(o *statepb.Observer, id uint64) int {
		return cmp.Compare(o.Id, id)
	})
}

// hasNode reports whether a member or an observer has this ID.
func (m *Machine) hasNode(id uint64) bool { return m.NodeName(id) != "" }

// NodeName returns the name of the member or observer with this ID, "" if there is none.
func (m *Machine) NodeName(id uint64) string {
	if i, ok := m.findObserver(id); ok {
		return m.observers[i].Name
	}
	return m.member(id).GetName()
}

// HasSession reports whether a member or an observer has a session of its own.
func (m *Machine) HasSession(node uint64) bool { return len(m.nodeSessions[node]) > 0 }

// registerObserver adds an observer with a proposer. An observer that was removed gets a new
// proposer, so that no command of its former proposer can take effect again (S8).
//
// A new observer with the same name does not prove that the earlier process has died, so that
// process keeps its sessions (S12).
func (m *Machine) registerObserver(r *statepb.Registration) {
	o := r.Observer
	i, known := m.findObserver(o.Id)

	var result *statepb.Result
	if !known {
		result = m.checkNewObserver(o)
	}
	if !known && result == nil {
		m.observers = slices.Insert(slices.Clip(m.observers), i, o) // copies
		m.addProposer(&proposer{id: ObserverID(m.nextRevision()), member: o.Id, incarnation: o.Incarnation})
		m.out.Observers = true
	}
	if result == nil {
		result = &statepb.Result{Revision: m.ProposerOf(o.Id)}
	}
	m.out.Answers = append(m.out.Answers, Answer{Result: ResultOf(result), Registration: r})
}

func (m *Machine) checkNewObserver(o *statepb.Observer) *statepb.Result {
	switch err := CheckObserver(o); {
	case err != nil:
		return m.refuse(statepb.Result_INVALID, "%v", err)
	case m.cluster.Feature < ObserverFeature:
		return m.refuse(statepb.Result_INVALID, "observers need feature level %d", ObserverFeature)
	case len(m.observers) >= MaxObservers:
		return m.refuse(statepb.Result_TOO_LARGE, "the cluster has %d observers, which is the limit", MaxObservers)
	}
	return m.checkName("name", o.Name)
}

// removeObservers removes observers, but keeps the sessions of their clients, which can move to
// other nodes.
func (m *Machine) removeObservers(r *statepb.RemoveObservers) *statepb.Result {
	gone := make(map[uint64]bool)
	for _, id := range r.Ids {
		if _, known := m.findObserver(id); known && !m.HasSession(id) {
			gone[id] = true
			m.removeProposer(id)
		}
	}

	if len(gone) > 0 {
		m.observers = slices.DeleteFunc(slices.Clone(m.observers), func(o *statepb.Observer) bool { return gone[o.Id] })
		m.out.Observers = true
	}
	return m.ok()
}
