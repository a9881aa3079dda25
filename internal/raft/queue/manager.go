package queue

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/outcome"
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
	session atomic.Uint64  // of the last slot

	mu      sync.Mutex // guards the fields below
	closed  bool
	unnamed uint64             // number of slots with generated names
	named   map[slotName]*Slot // those with names from the caller
}

// maxPending is below what a replica accepts, so that thousands of callers wait here instead of failing.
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

// NewSharing is New for a Manager that shares watches with others of the same node.
func NewSharing(r replica.Replica, name string, watches *Watches) *Manager {
	return &Manager{
		replica: r,
		name:    name,
		watches: watches,
		pending: make(chan struct{}, maxPending),
		named:   make(map[slotName]*Slot),
	}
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

// Request describes a slot.
type Request struct {
	Kind  statepb.QueueName_Kind
	Queue string
	// Member identifies the slot among those of the session. If the session has a slot with this name, entered
	// through another node, Enter returns that one. "" means a generated name.
	Member     string
	Data       []byte
	Limit      uint64 // the slot holds only while no more than this hold; 0: all hold
	OnlyIfHeld bool   // return a *HeldError instead of a slot that waits
	Precedence uint64
}

// Enter takes a slot. It blocks until the slot is in the queue, or until ctx or the node ends. The slot's context has
// the values of ctx.
//
// Errors are *outcome.Error about op with the outcome NotDone. If ctx ends first, the slot is given up in the
// background.
func (m *Manager) Enter(ctx context.Context, op string, r Request) (*Slot, error) {
	for {
		slot, err := m.enter(ctx, &r)
		if err != nil {
			err = outcome.With(op, r.Queue, err, outcome.NotDone)
			err.(*outcome.Error).Outcome = outcome.NotDone // the slot is given up
			return nil, err
		}
		switch slot.result.Code {
		case statepb.Result_OK:
			return slot, nil
		case statepb.Result_NO_SESSION: // it has just ended; the next attempt gets another one
			select {
			case <-slot.session.Context.Done():
			case <-ctx.Done():
				return nil, NotDone(op, r.Queue, context.Cause(ctx), "")
			}
		default:
			return nil, Refused(op, r.Queue, slot.result, r.Limit)
		}
	}
}

// enter returns a slot with the result of entering.
func (m *Manager) enter(ctx context.Context, r *Request) (*Slot, error) {
	session, err := m.replica.Session(ctx)
	if err != nil {
		return nil, err
	}
	m.session.Store(session.ID)

	slot, err := m.newSlot(ctx, session, r)
	if err != nil {
		return nil, err
	}
	select {
	case <-slot.entered:
		return slot, slot.err
	case <-ctx.Done():
		slot.Abandon()
		return nil, m.explain(ctx)
	}
}

// newSlot creates a slot and begins to enter it in the background. If a slot with the same name is being left, it waits
// for that.
func (m *Manager) newSlot(ctx context.Context, session replica.Session, r *Request) (*Slot, error) {
	name := slotName{queueName{r.Kind, r.Queue}, session.ID, r.Member}
	for {
		m.mu.Lock()
		if m.closed {
			m.mu.Unlock()
			return nil, outcome.ErrClosed
		}
		other := m.named[name]
		if other == nil {
			break
		}
		m.mu.Unlock()
		other.watch.look() // it may have left through another node
		if !other.isLeaving() {
			return nil, ErrTaken
		}
		select {
		case <-other.ended:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	defer m.mu.Unlock()
	slot := &Slot{manager: m, session: session, entered: make(chan struct{}), ended: make(chan struct{})}
	slot.ctx, slot.cancel = context.WithCancelCause(&valuesOf{session.Context, context.WithoutCancel(ctx)})
	if name.member != "" {
		m.named[name] = slot
	} else {
		m.unnamed++
		name.member = MemberName(m.name, m.unnamed)
	}
	slot.name = name
	slot.watch = m.watches.use(name.queueName)
	enter := &statepb.Enter{
		Queue: slot.queue(), Session: session.ID, Member: name.member, Data: r.Data,
		Limit: r.Limit, OnlyIfHeld: r.OnlyIfHeld, Precedence: r.Precedence,
	}
	m.wg.Go(func() { slot.enter(enter) })
	return slot, nil
}

// remove forgets a slot that has ended.
func (m *Manager) remove(s *Slot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.named[s.name] == s {
		delete(m.named, s.name)
	}
	m.watches.release(s.watch)
}

// start runs fn in the background, unless the manager is closed.
func (m *Manager) start(fn func()) bool {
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

// explain returns the error of a call whose context has ended. If there is no majority, the replica says so.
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
