package state

import (
	"fmt"
	"sync"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/keytree"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// queueKinds is the number of values of statepb.QueueName_Kind.
const queueKinds = 2

// Machine is the replicated state of one node. Use New, Bootstrap or Restore to create one. Reading methods may run
// concurrently with each other, but not with Apply or Snapshot; that includes iterating over their results. Values
// returned by reference are read-only and stay valid unless the method says otherwise.
type Machine struct {
	index, term    uint64 // of the last entry applied
	revision, time uint64

	// keyBytes and otherBytes are charged against separate quotas, so that locks and elections
	// still work when the keys have filled their quota. otherBytes is the size of sessions and
	// queues.
	keyBytes, otherBytes int64
	nodeBytes            int64 // the part of otherBytes that does not belong to clients
	eventBytes           int64

	cluster *statepb.Cluster // replaced, never modified: snapshots share it
	limits  *statepb.Limits  // with defaults filled in

	observers []*statepb.Observer // by ID; replaced, never modified

	copying          sync.Mutex // taken to freeze items, which concurrent readers may do
	items            keytree.Tree[version]
	queues           [queueKinds]sortedMap[string, *queue]
	waiting          [queueKinds]int // slots that do not hold, except those of shards
	shardQueues      [queueKinds]int // how many of queues belong to shards
	sessions         sortedMap[uint64, *session]
	events           sortedMap[string, uint64] // name to revision
	eventsByRevision sortedMap[uint64, string]

	proposers       map[uint64]*proposer // by ID
	memberProposers map[uint64]*proposer // by member

	nodeSessions   map[uint64][]uint64       // IDs of nodes' own sessions by member, ascending
	clientSessions sortedMap[string, uint64] // IDs of remote clients' sessions by client

	history history

	// epoch grows with each snapshot. A queue of an earlier epoch is shared with a
	// snapshot and copied before it is modified.
	epoch uint64

	// out and registered belong to the entry that is being applied.
	out        Outcome
	registered bool // a new proposer was created

	scratch txnScratch // zero between transactions

	estimate func() uint64 // see EstimateTimeWith; no command may depend on it (S9)
}

// Outcome is the result of an entry. It is read-only, except that the caller may filter Answers.
type Outcome struct {
	Answers []Answer // one for each command, in order; the next entry reuses the slice
	Changes []Change // in order
	Ended   []uint64 // IDs of the sessions that ended, in order
	Events  []Event  // in order

	// Imported means that the entry was a statepb.Import. Anything may have changed, and Changes
	// does not say what.
	Imported bool
	// Observers means that an observer was added or removed.
	Observers bool
	// ReadHistory means that a condition on a prefix was evaluated, which needs all changes since
	// its revision.
	ReadHistory bool
}

// Answer is the result of a command or of a registration.
type Answer struct {
	Proposer, Seq uint64
	Result        Result
	// Registration is set in the answer to a registration. The result's revision is then the
	// proposer's ID or, if the code is STALE, the current incarnation. The second new registration
	// in an entry gets no answer and must be repeated.
	Registration *statepb.Registration
}

// New returns an empty machine, before the first entry and without a cluster.
func New() *Machine {
	limits, _ := withDefaults(nil)
	m := &Machine{
		cluster:          &statepb.Cluster{},
		limits:           limits,
		sessions:         newSortedMap[uint64, *session](),
		events:           newSortedMap[string, uint64](),
		eventsByRevision: newSortedMap[uint64, string](),
		clientSessions:   newSortedMap[string, uint64](),
		proposers:        make(map[uint64]*proposer),
		memberProposers:  make(map[uint64]*proposer),
		nodeSessions:     make(map[uint64][]uint64),
		history:          history{last: make(map[string]uint64)},
	}
	for kind := range m.queues {
		m.queues[kind] = newSortedMap[string, *queue]()
	}
	return m
}

// Apply applies the committed entry that follows Index. data is empty in Raft's own
// entries. Apply does not retain it.
//
// An *UnknownCommandError means that this node cannot apply the entry and must stop (S9).
// The machine is unchanged then.
func (m *Machine) Apply(index, term uint64, data []byte) (Outcome, error) {
	entry, err := decodeEntry(data)
	if err != nil {
		return Outcome{}, &UnknownCommandError{Index: index, Err: fmt.Errorf("%w: %w", ErrNewer, err)}
	}
	defer entry.ReturnToVTPool()

	if err := m.checkImport(entry.Import); err != nil {
		return Outcome{}, &UnknownCommandError{Index: index, Err: err}
	}
	if err := m.advance(index, term); err != nil {
		return Outcome{}, err
	}

	switch {
	case entry.Import != nil:
		m.applyImport(entry.Import)
	case len(data) > 0:
		m.applyEntry(entry)
	}

	out := m.out
	m.out.Changes = nil // they may be part of an array that the history has dropped
	return out, nil
}

// advance begins to apply the entry with this index and term.
func (m *Machine) advance(index, term uint64) error {
	if index != m.index+1 || term < m.term {
		err := fmt.Errorf("index %d, term %d does not follow index %d, term %d", index, term, m.index, m.term)
		return &UnknownCommandError{Index: index, Err: err}
	}
	m.index, m.term = index, term
	clear(m.out.Answers)
	m.out, m.registered = Outcome{Answers: m.out.Answers[:0]}, false
	return nil
}

func (m *Machine) applyEntry(e *statepb.Entry) {
	sameTerm := e.Term == m.term || mutation.Bug(mutation.ExpireDeposed)
	if sameTerm { // else a later leader committed it, and its time and expiries are void (S7)
		m.time = max(m.time, e.Time)
	}
	m.expireKeys()
	if sameTerm {
		for _, id := range e.Ended {
			m.endSession(id, SessionLost)
		}
	}
	for _, b := range e.Batches {
		switch {
		case b.Registration == nil:
			m.applyBatch(b)
		case b.Registration.Observer != nil:
			m.registerObserver(b.Registration)
		default:
			m.register(b.Registration)
		}
	}
	m.trimEvents()
	m.report()
	m.history.trim(m.limits)
}

// execute runs a command that was not run before.
func (m *Machine) execute(c *statepb.Command, maxRead int, room *opResults) Result {
	if t := c.GetTxn(); t != nil {
		return m.txn(t, maxRead, room)
	}
	return ResultOf(m.executeOther(c))
}

// executeOther runs a command that is not a transaction.
func (m *Machine) executeOther(c *statepb.Command) *statepb.Result {
	switch op := c.Op.(type) {
	case *statepb.Command_Fire:
		return m.fire(op.Fire)
	case *statepb.Command_OpenSession:
		return m.openSession(op.OpenSession)
	case *statepb.Command_EndSession:
		if !m.endSession(op.EndSession.Session, SessionClosed) {
			return m.noSession(op.EndSession.Session)
		}
		return m.ok()
	case *statepb.Command_SetSessionTtl:
		return m.setSessionTTL(op.SetSessionTtl)
	case *statepb.Command_Enter:
		return m.enter(op.Enter)
	case *statepb.Command_Leave:
		return m.leave(op.Leave)
	case *statepb.Command_UpdateSlot:
		return m.updateSlot(op.UpdateSlot)
	case *statepb.Command_Revoke:
		return m.revoke(op.Revoke)
	case *statepb.Command_Admit:
		return m.admit(op.Admit)
	case *statepb.Command_SetLimits:
		return m.setLimits(op.SetLimits)
	case *statepb.Command_RaiseFeature:
		return m.raiseFeature(op.RaiseFeature)
	case *statepb.Command_SetRefusalsForged:
		return m.setRefusalsForged(op.SetRefusalsForged)
	case *statepb.Command_SetPeers:
		return m.setPeers(op.SetPeers)
	case *statepb.Command_RemoveObservers:
		return m.removeObservers(op.RemoveObservers)
	}
	panic("state: a command that checkCommand does not know")
}

func (m *Machine) nextRevision() uint64 {
	m.revision++
	return m.revision
}

// report adds the history's new changes to the outcome. If the outcome has no changes yet, as for
// most entries, it shares the history's slice instead of copying it.
func (m *Machine) report() {
	if added := m.history.takeNew(); len(m.out.Changes) == 0 && len(added) > 0 {
		m.out.Changes = added
	} else {
		m.out.Changes = append(m.out.Changes, added...)
	}
}

// ok is the result of a command that succeeded.
func (m *Machine) ok() *statepb.Result { return &statepb.Result{Revision: m.revision} }

// refuse is the result of a command that changed nothing.
func (m *Machine) refuse(code statepb.Result_Code, format string, args ...any) *statepb.Result {
	return &statepb.Result{Code: code, Revision: m.revision, Detail: fmt.Sprintf(format, args...)}
}

// Index returns the index of the last entry applied, 0 before the first.
func (m *Machine) Index() uint64 { return m.index }

// Term returns the term of the last entry applied.
func (m *Machine) Term() uint64 { return m.term }

// Revision returns the revision of the last change, 0 before the first.
func (m *Machine) Revision() uint64 { return m.revision }

// Time returns the agreed time of the last entry, in milliseconds since bootstrap (S17).
func (m *Machine) Time() uint64 { return m.time }

// EstimateTimeWith sets the function behind EstimatedTime. Concurrent readers call that function.
func (m *Machine) EstimateTimeWith(estimate func() uint64) { m.estimate = estimate }

// EstimatedTime is Time for readers: it also advances between entries, and differs between nodes.
func (m *Machine) EstimatedTime() uint64 {
	if m.estimate == nil {
		return m.time
	}
	return max(m.time, m.estimate())
}

// Size returns the size of the state in bytes, as charged against the quotas.
func (m *Machine) Size() int64 { return m.keyBytes + m.otherBytes + m.eventBytes }

// Counts are numbers of things in the state.
type Counts struct {
	Sessions    int `json:"sessions"`
	Locks       int `json:"locks"`        // that are held
	LockWaiters int `json:"lock_waiters"` // callers that wait for one
	Groups      int `json:"groups"`       // that have members
}

// Counts counts sessions, locks and groups, except the locks and groups of shards. It takes
// constant time.
func (m *Machine) Counts() Counts {
	const lock, group = statepb.QueueName_LOCK, statepb.QueueName_GROUP
	return Counts{
		Sessions:    m.sessions.Len(),
		Locks:       m.queues[lock].Len() - m.shardQueues[lock],
		LockWaiters: m.waiting[lock],
		Groups:      m.queues[group].Len() - m.shardQueues[group],
	}
}

// Memory estimates how many bytes the state and its history take in memory. A snapshot has about the same size.
func (m *Machine) Memory() int64 { return m.Size() + m.history.bytes }

// Cluster returns the cluster's ID, members and settings.
func (m *Machine) Cluster() *statepb.Cluster { return m.cluster }

// Limits returns the current limits, with defaults filled in.
func (m *Machine) Limits() *statepb.Limits { return m.limits }

// LastChange returns the revision of the last change of any key, event, lock or group with that
// name, or 0 if none is known. A deletion counts as long as the history contains it. When the
// history forgets the deletion, the result gets lower. So a caller that waits for a different
// result may wake without a change, but never misses a change.
func (m *Machine) LastChange(name string) uint64 {
	last := max(m.history.last[name], m.Event(name))
	if item, ok := m.Get(name); ok {
		last = max(last, item.Revision)
	}
	for kind := range m.queues {
		if q, ok := m.queues[kind].Get(name); ok {
			last = max(last, q.Revision)
		}
	}
	return last
}

// At reports whether the key, event, lock or group with that name is at the revision.
func (m *Machine) At(name string, revision uint64) bool {
	item, _ := m.Get(name)
	at := item.Revision == revision || m.Event(name) == revision || m.LastChange(name) == revision
	for kind := range m.queues {
		q, _ := m.queues[kind].Get(name)
		at = at || q != nil && q.Revision == revision
	}
	return at
}
