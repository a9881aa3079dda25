package queue

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Manager takes slots for one owner: a node, or a program that a node acts for. Use New to create one. It is safe
// for concurrent use.
type Manager struct {
	replica replica.Replica
	name    string
	watches *Watches
	pending chan struct{}  // has an element for each command in progress
	wg      sync.WaitGroup // of background goroutines
	session atomic.Uint64  // the session of the last slot
	stop    stopState

	lease       LeaseFunc
	node        *Manager // runs the commands that outlast a handle; nil for other managers
	firstNumber uint64   // generated names use numbers above this one

	mu      sync.Mutex // guards the fields below
	closed  bool
	unnamed uint64             // number of slots with generated names
	named   map[slotName]*Slot // slots whose names the caller has chosen
}

// maxPending limits the commands in progress. It is below the replica's own limit, so that
// thousands of callers wait here instead of failing.
const maxPending = 2048

type queueName struct {
	kind statepb.QueueName_Kind
	name string
}

type slotName struct {
	queueName
	session uint64
	member  string
}

// New returns a Manager whose slots others see with this name.
func New(r replica.Replica, name string) *Manager { return NewSharing(r, name, NewWatches(r)) }

// NewSharing is like New, but the Manager shares watches with other managers of the same node.
func NewSharing(r replica.Replica, name string, watches *Watches) *Manager {
	m := &Manager{
		replica: r,
		name:    name,
		watches: watches,
		pending: make(chan struct{}, maxPending),
		lease:   SessionLease,
		named:   make(map[slotName]*Slot),
	}
	m.stop.over, m.stop.finish = context.WithCancel(context.Background())
	return m
}

// Close waits until everything in the background has ended. End Replica.Context first.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.wg.Wait()
}

// Name returns the name of the owner.
func (m *Manager) Name() string { return m.name }

// Replica returns the replica that the slots are in.
func (m *Manager) Replica() replica.Replica { return m.replica }

// MemberName returns a member name for a slot: name with a number that distinguishes slots with the same name. The
// number 0 is omitted, unless name itself ends in a number.
func MemberName(name string, number uint64) string {
	if number > 0 || Name(name) != name {
		return name + "#" + strconv.FormatUint(number, 10)
	}
	return name
}

// Name returns the name that MemberName was given.
func Name(member string) string { return state.SlotName(member) }

// remove forgets a slot that has ended.
func (m *Manager) remove(s *Slot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.named[s.name] == s {
		delete(m.named, s.name)
	}
	m.watches.release(s.watch)
}

// Go runs fn in a goroutine that Close waits for. It returns false if the manager is closed.
func (m *Manager) Go(fn func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.wg.Go(fn)
	}
	return !m.closed
}

func (m *Manager) propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	select {
	case m.pending <- struct{}{}:
	case <-ctx.Done():
		return nil, NotDone("", "", context.Cause(ctx), "")
	}
	defer func() { <-m.pending }()
	return m.replica.Propose(ctx, cmd)
}

// removalPoll is the interval at which awaitRemoval checks the mark.
const removalPoll = 50 * time.Millisecond

// awaitRemoval blocks while the session's node is about to be removed, because the removal would
// interrupt the work of a new slot. It reports whether it has waited. If so, the session may have
// ended.
func (m *Manager) awaitRemoval(ctx context.Context, session replica.Session) (waited bool) {
	for session.Context.Err() == nil && !m.stop.begun.Load() {
		marked := false
		_ = m.replica.View(func(s *state.Machine) { marked = s.AwaitsRemoval(session.ID) }) // without a state there is no mark
		if !marked || !wakeup.Sleep(ctx, removalPoll) {
			break
		}
		waited = true
	}
	return waited
}

// explain returns the error for a call whose context has ended. It asks the replica first, because
// the replica's error reports a missing majority.
func (m *Manager) explain(ctx context.Context) error {
	if err := m.replica.Barrier(ctx); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// Revoke asks the owner of the slot with this token to give it up (S13). The error is ErrLost if there is no such slot.
func (m *Manager) Revoke(ctx context.Context, name *statepb.QueueName, token uint64) error {
	const op = "revoke"
	r, err := m.replica.Propose(ctx, &statepb.Command{Op: &statepb.Command_Revoke{Revoke: &statepb.Revoke{Queue: name, Token: token}}})
	if err != nil {
		return outcome.With(op, name.Name, err, outcome.Unknown)
	}
	if r.Code != statepb.Result_OK {
		return Refused(op, name.Name, r, 0)
	}
	return nil
}
