package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Propose commits a command and returns its result. Like all calls, it waits for the bootstrap first, until ctx ends.
func (n *Node) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	if err := n.calls.begin(); err != nil {
		return nil, err
	}
	defer n.calls.end()
	r, err := n.Replica(ctx)
	if err != nil {
		return nil, err
	}
	n.meter.AddCommand(cmd)
	return r.Propose(ctx, cmd)
}

// Barrier waits until this node has applied everything that was acknowledged before the call.
func (n *Node) Barrier(ctx context.Context) error {
	if err := n.calls.begin(); err != nil {
		return err
	}
	defer n.calls.end()
	r, err := n.Replica(ctx)
	if err != nil {
		return err
	}
	n.meter.Reads.Add(1)
	return r.Barrier(ctx)
}

// awaitMissed is Barrier for internal use: it does not count as a call, and it ignores errors.
func (n *Node) awaitMissed(ctx context.Context) {
	if r, err := n.Replica(ctx); err == nil {
		_ = r.Barrier(ctx) // on failure, reads use the node's local state
	}
}

// Meter returns the counters of this node's work.
func (n *Node) Meter() *usage.Meter { return &n.meter }

// Ready is like Barrier. If this node is to become a voter, Ready also waits until it is one. After
// that, it is safe to stop another node.
func (n *Node) Ready(ctx context.Context) error {
	if n.Leaving() {
		return errLeaving()
	}
	if err := n.calls.begin(); err != nil {
		return err
	}
	defer n.calls.end()
	r, err := n.Replica(ctx)
	if err != nil {
		return err
	}
	return r.Ready(ctx)
}

// AwaitReturn blocks while this node, after learning of its removal, rejoins as a new member. It
// also returns when ctx ends. Calls fail with ErrRemoved during that time.
func (n *Node) AwaitReturn(ctx context.Context) {
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: 250 * time.Millisecond}
	for errors.Is(n.Barrier(ctx), outcome.ErrRemoved) {
		if !backoff.Sleep(ctx) {
			return
		}
	}
}

var errNoState = errors.New("kith: no state yet")

// View runs fn with this node's copy of the state, which fn must not keep or change. It fails while
// the node has no copy, or its copy is still catching up. After a restart, the error contains a
// *replica.ReplayError at first.
func (n *Node) View(fn func(*state.Machine)) error {
	if n.parent.Err() != nil {
		return &outcome.Error{Op: "read state", Err: context.Cause(n.parent)}
	}

	replaying := n.replaying.Err() == nil // before HasState, because the replay may end in between
	if r := n.current(); r != nil && r.HasState() {
		r.View(fn)
		return nil
	}
	if replaying {
		return &outcome.Error{Op: "read state", Err: &replica.ReplayError{Done: n.replaying.Done()}, Hint: "this node is reading its log"}
	}

	n.mu.Lock()
	final := n.err
	n.mu.Unlock()
	err := cmp.Or(final, n.outsider(), errNoState)
	return &outcome.Error{Op: "read state", Err: err, Hint: n.waitReason()}
}

// Subscribe returns the revisions of changes below a prefix; see consensus.Notifier.
func (n *Node) Subscribe(prefix string) (<-chan uint64, func()) { return n.notifier.Subscribe(prefix) }

// Listen calls fn after each change of the queue with this name; see consensus.Notifier.
func (n *Node) Listen(name string, fn func()) (cancel func()) { return n.notifier.Listen(name, fn) }

// Session returns this node's session, and opens one if there is none.
func (n *Node) Session(ctx context.Context) (replica.Session, error) {
	r, err := n.Replica(ctx)
	if err != nil {
		return replica.Session{}, err
	}
	s, err := r.Session(ctx)
	if err != nil {
		return replica.Session{}, err
	}
	return replica.Session{ID: s.ID, Context: s.Context()}, nil
}

// ClientSession returns the session of a client that is not a node, and opens one with this TTL if the
// client has none.
func (n *Node) ClientSession(ctx context.Context, client string, ttl time.Duration) (*consensus.Session, error) {
	r, err := n.Replica(ctx)
	if err != nil {
		return nil, err
	}
	return r.ClientSession(ctx, client, ttl)
}

// Context ends with the node, or when it has halted. Its cause is the reason. It does not end while the node returns
// as a new member.
func (n *Node) Context() context.Context { return n.usable }

// Replica waits for the bootstrap and returns the replica. Its errors are *outcome.Error with the
// outcome NotDone: ErrStateLost and ErrRemoved at once, ErrNotMember and ErrNoQuorum when ctx ends, ErrClosed.
func (n *Node) Replica(ctx context.Context) (*consensus.Replica, error) {
	for {
		n.mu.Lock()
		replica, err, changed := n.replica, n.err, n.changed
		n.mu.Unlock()
		if replica != nil {
			return replica, nil
		}
		outsider := n.outsider()
		if outsider != outcome.ErrNotMember { // an unlisted node can be added to the peers list at any moment
			err = cmp.Or(err, outsider)
		}
		if err != nil {
			return nil, n.waitError(err)
		}
		select {
		case <-changed:
		case <-time.After(250 * time.Millisecond): // bootstrap does not signal its phases
			n.warnWaiting(ctx)
		case <-n.parent.Done():
			err = context.Cause(n.parent)
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", cmp.Or(outsider, outcome.ErrNoQuorum), context.Cause(ctx))
		}
		if err != nil {
			return nil, n.waitError(err)
		}
	}
}

// outsider returns the error of calls on a node that the cluster has not admitted, nil if it may be admitted soon.
func (n *Node) outsider() error {
	switch s := n.bootstrap.State(); {
	case s.Phase == bootstrap.NotMember:
		return outcome.ErrNotMember
	case s.Phase != bootstrap.Lost:
		return nil
	case errors.Is(s.Err, outcome.ErrRemoved):
		return outcome.ErrRemoved
	}
	return outcome.ErrStateLost
}

func (n *Node) waitError(err error) error {
	return &outcome.Error{Op: "wait for the cluster", Err: err, Hint: n.waitReason()}
}

type backgroundKey struct{}

// Background returns a child of ctx for kith's own calls. The log does not warn that they wait for the
// bootstrap, because the program has not made them.
func Background(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// warnWaiting logs once a minute that calls wait for the bootstrap, and for which peers.
func (n *Node) warnWaiting(ctx context.Context) {
	if ctx.Value(backgroundKey{}) != nil || n.bootstrap.Listening() { // listening is a normal part of a first start
		return
	}

	reason := n.waitReason()
	n.mu.Lock()
	due := reason != "" && n.replica == nil && time.Now().After(n.warnAt)
	if due {
		n.warnAt = time.Now().Add(time.Minute)
	}
	n.mu.Unlock()
	if due {
		n.log.Warn("calls wait until the cluster is complete", "reason", reason)
	}
}

// waitReason describes what the bootstrap waits for, "" if it does not wait.
func (n *Node) waitReason() string {
	n.mu.Lock()
	problem := n.problem
	n.mu.Unlock()
	if problem != "" || n.cfg.Observer {
		return problem
	}
	s := n.bootstrap.State()
	var reasons []string
	if s.Err != nil {
		reasons = append(reasons, s.Err.Error())
	}
	reasons = append(reasons, waitingFor(s)...)
	if len(reasons) == 0 {
		return ""
	}
	return fmt.Sprintf("this node is %s; %s", s.Phase, strings.Join(reasons, "; "))
}

func waitingFor(s bootstrap.State) (lines []string) {
	for _, w := range s.Waiting {
		lines = append(lines, w.Name+": "+w.Why)
	}
	return lines
}

// callGate counts calls under way, and refuses new ones once it is drained.
type callGate struct {
	open   atomic.Int64
	closed atomic.Bool
}

// begin returns an error once the node is leaving. After nil the caller must call end.
func (g *callGate) begin() error {
	g.open.Add(1)
	if g.closed.Load() {
		g.open.Add(-1)
		return errLeaving()
	}
	return nil
}

func errLeaving() error {
	return &outcome.Error{Op: "call the cluster", Err: outcome.ErrClosed, Hint: "this node is leaving; ask another one"}
}

func (g *callGate) end() { g.open.Add(-1) }

// drain refuses new calls, and waits until none is under way or ctx ends.
func (g *callGate) drain(ctx context.Context) error {
	g.closed.Store(true)
	for g.open.Load() > 0 {
		select {
		case <-time.After(2 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
