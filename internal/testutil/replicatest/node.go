package replicatest

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

// Node is a node's replica. Its methods are safe for concurrent use; set a hook before the calls that
// it should affect.
type Node struct {
	Name string
	ID   uint64 // Raft ID
	PID  uint32

	// BeforePropose may block a proposal, or refuse it with an error.
	BeforePropose func(context.Context, *statepb.Command) error
	// AfterPropose may block the result of a proposal that was committed, or replace it by an error.
	AfterPropose func(context.Context, *statepb.Command) error
	// BarrierError is the error of Barrier, unless it is nil.
	BarrierError error
	// AfterView is called once, after the next View.
	AfterView func()

	cluster *Cluster
	queues  *queue.Manager
	ctx     context.Context
	cancel  context.CancelCauseFunc

	// Guarded by the cluster's mu.
	delayed    bool
	session    replica.Session
	endContext context.CancelCauseFunc // ends the session's context

	mu          sync.RWMutex // guards the fields below
	machine     *state.Machine
	subscribers map[*subscriber]bool
	calls       []func() // subscribers' functions, to be called when no lock is held
}

// subscriber has either a channel or a function.
type subscriber struct {
	name    string // a prefix if the subscriber has a channel
	changed chan uint64
	call    func()
}

// Join adds a node to the cluster. Close it after the test.
func (c *Cluster) Join() *Node {
	n := &Node{cluster: c, machine: c.bootstrap(), subscribers: make(map[*subscriber]bool)}
	n.ctx, n.cancel = context.WithCancelCause(context.Background())
	c.mu.Lock()
	defer c.mu.Unlock()
	i := len(c.nodes) % len(names)
	n.Name, n.ID, n.PID = names[i], uint64(i+1), uint32(i+1)
	n.queues = queue.New(n, n.Name)
	c.nodes = append(c.nodes, n)
	n.catchUp()
	return n
}

// Close ends the node, but not its session in the cluster.
func (n *Node) Close() {
	n.cancel(outcome.ErrClosed)
	n.queues.Close()
}

// Cluster returns the node's cluster.
func (n *Node) Cluster() *Cluster { return n.cluster }

// KV returns the keys, as kith.Node.KV does.
func (n *Node) KV() *kv.Store { return kv.NewStore(n) }

// Lock returns a lock, as kith.Node.Lock does.
func (n *Node) Lock(name string, options ...lock.Option) *lock.Lock {
	return lock.NewLock(n.queues, name, options...)
}

// Group returns a group, as kith.Node.Group does. The node is ready while Barrier succeeds.
func (n *Node) Group(name string, options ...group.Option) *group.Group {
	return group.NewGroup(n.queues, n.PID, queue.Preemption{Ready: n.Barrier, Log: slog.New(slog.DiscardHandler)}, name, options...)
}

// Delay stops the node from applying entries until Delay(false) or a Barrier.
func (n *Node) Delay(delayed bool) {
	n.cluster.change(func() {
		if n.delayed = delayed; !delayed {
			n.catchUp()
		}
	})
}

// catchUp applies all entries. cluster.mu is held.
func (n *Node) catchUp() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.machine.Index()-proposer < uint64(len(n.cluster.log)) {
		for _, c := range apply(n.machine, n.cluster.log[n.machine.Index()-proposer]).Changes {
			n.notify(c.Revision, func(s *subscriber) bool {
				return c.Name == s.name || s.call == nil && strings.HasPrefix(c.Name, s.name)
			})
		}
	}
	n.checkSession()
}

// checkSession ends the session's context if the state does not have the session.
func (n *Node) checkSession() {
	if _, ok := n.machine.Session(n.session.ID); !ok && n.endContext != nil {
		n.endContext(outcome.ErrSessionEnded)
	}
}

func (n *Node) notify(revision uint64, concerned func(*subscriber) bool) {
	for s := range n.subscribers {
		if !concerned(s) {
			continue
		}
		if s.call != nil {
			n.calls = append(n.calls, s.call)
			continue
		}
		select {
		case s.changed <- revision:
		default:
		}
	}
}

func (n *Node) takeCalls() []func() {
	n.mu.Lock()
	defer n.mu.Unlock()
	calls := n.calls
	n.calls = nil
	return calls
}

// Install brings the node up to date with a snapshot instead of entries.
func (n *Node) Install() {
	n.cluster.change(func() {
		var stream bytes.Buffer
		if _, err := n.cluster.machine.Snapshot().WriteTo(&stream); err != nil {
			panic(err)
		}
		m, err := state.Restore(&stream)
		if err != nil {
			panic(err)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.machine = m
		n.checkSession()
		n.notify(0, func(*subscriber) bool { return true })
	})
}

// Propose implements replica.Replica. Errors of the hooks have the outcomes NotDone and Unknown.
func (n *Node) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	err := n.check(ctx)
	if err == nil && n.BeforePropose != nil {
		err = n.BeforePropose(ctx, cmd)
	}
	if err != nil {
		return nil, &outcome.Error{Op: "propose", Outcome: outcome.NotDone, Err: err}
	}
	result := n.cluster.Propose(cmd)
	n.cluster.change(n.catchUp)
	if n.AfterPropose != nil {
		if err := n.AfterPropose(ctx, cmd); err != nil {
			return nil, &outcome.Error{Op: "propose", Outcome: outcome.Unknown, Err: err}
		}
	}
	return result, nil
}

// check returns why a call cannot begin.
func (n *Node) check(ctx context.Context) error {
	if n.ctx.Err() != nil {
		return context.Cause(n.ctx)
	}
	return context.Cause(ctx)
}

// Barrier implements replica.Replica.
func (n *Node) Barrier(ctx context.Context) error {
	err := n.BarrierError
	if err == nil || n.ctx.Err() != nil {
		err = n.check(ctx)
	}
	if err != nil {
		return &outcome.Error{Op: "barrier", Err: err}
	}
	n.cluster.change(n.catchUp)
	return nil
}

// View implements replica.Replica.
func (n *Node) View(fn func(*state.Machine)) error {
	if n.ctx.Err() != nil {
		return context.Cause(n.ctx)
	}
	n.mu.RLock()
	fn(n.machine)
	n.mu.RUnlock()
	if after := n.AfterView; after != nil {
		n.AfterView = nil
		after()
	}
	return nil
}

// Subscribe implements replica.Replica.
func (n *Node) Subscribe(prefix string) (<-chan uint64, func()) {
	s := &subscriber{name: prefix, changed: make(chan uint64, 1)}
	return s.changed, n.subscribe(s)
}

// Listen implements replica.Replica.
func (n *Node) Listen(name string, fn func()) (cancel func()) {
	return n.subscribe(&subscriber{name: name, call: fn})
}

func (n *Node) subscribe(s *subscriber) (cancel func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.subscribers[s] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.subscribers, s)
	}
}

// Subscriptions returns the number of subscriptions, including the listeners that Listen has added.
func (n *Node) Subscriptions() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.subscribers)
}

// Context implements replica.Replica.
func (n *Node) Context() context.Context { return n.ctx }

// Session implements replica.Replica. The session ends only with Cluster.End.
func (n *Node) Session(ctx context.Context) (replica.Session, error) {
	if s, ok := n.live(); ok {
		return s, nil
	}
	r, err := n.Propose(ctx, &statepb.Command{Op: &statepb.Command_OpenSession{OpenSession: &statepb.OpenSession{Member: n.ID, TtlMs: 5_000}}})
	if err != nil {
		return replica.Session{}, err
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	if n.session.Context == nil || n.session.Context.Err() != nil { // otherwise another call has opened one
		n.session.ID = r.Revision
		n.session.Context, n.endContext = context.WithCancelCause(n.ctx)
	}
	return n.session, nil
}

func (n *Node) live() (replica.Session, bool) {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.session, n.session.Context != nil && n.session.Context.Err() == nil
}

// SessionID returns the ID of the node's session, 0 if it has none.
func (n *Node) SessionID() uint64 {
	if s, ok := n.live(); ok {
		return s.ID
	}
	return 0
}

// endSession ends the context of the node's session if it has this ID.
func (n *Node) endSession(id uint64) {
	if n.endContext != nil && n.session.ID == id {
		n.endContext(outcome.ErrSessionEnded)
	}
}
