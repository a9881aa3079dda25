package kith

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/api/probe"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

// Drain describes a node that is the last choice for work.
// See [kithtype.Drain] for its fields.
type Drain = kithtype.Drain

// Drain makes a node the last choice for work, for example before maintenance. The node hands its
// leaders, shards and schedules to nodes that do not drain, and gets no calls of [Node.Call] while
// those can take them. Its instances of services are withdrawn while others serve, and its /readyz
// fails. Work that no other node can take stays. The node keeps its vote, its locks, its servers and
// its API.
//
// The drain outlasts restarts. It ends with [Node.Undrain], or when the node is removed. For an
// observer, it ends when the observer has been gone for 45 minutes.
//
// You can call Drain on any node, even if the drained node is down. It blocks until the cluster has
// recorded the drain, or until ctx or the node ends. It does not wait for the moves, which
// [Node.Drains] shows. The error is kv.ErrInvalid if the cluster has no such node, or if that node's
// release cannot drain. Otherwise it fails as a write to [Node.KV] does, but a full quota is no obstacle.
func (n *Node) Drain(ctx context.Context, node string) error {
	const op = "drain"
	if member, _ := n.gossip.Member(node); !draining.KnownTo(member.Version) {
		err := fmt.Errorf("%w: it runs kith %s, which cannot drain; upgrade it, or stop it", outcome.ErrInvalid, member.Version)
		return outcome.With(op, node, err, NotDone)
	}

	return n.changeDrain(ctx, op, node, func(m *state.Machine) *statepb.Command {
		var kind []byte
		if m.ListsPeer(node) {
			kind = []byte(draining.OfPeer)
		}
		return state.SetMark(draining.MaintenancePrefix+node, kind, 0, 0)
	})
}

// Undrain ends [Node.Drain], and blocks and fails in the same way. It changes nothing for a node that
// is not drained, and does not end a drain that has another cause. Shards return to the node.
// Leaders return only with group.Preempt.
func (n *Node) Undrain(ctx context.Context, node string) error {
	return n.changeDrain(ctx, "undrain", node, func(*state.Machine) *statepb.Command {
		return state.DeleteMark(draining.MaintenancePrefix + node)
	})
}

// changeDrain proposes the result of change if the cluster knows the node or its drain.
func (n *Node) changeDrain(ctx context.Context, op, node string, change func(*state.Machine) *statepb.Command) error {
	var cmd *statepb.Command
	err := n.raft.Barrier(ctx)
	if err == nil {
		err = n.raft.View(func(m *state.Machine) {
			if _, drained := m.Get(draining.MaintenancePrefix + node); drained || m.KnowsNode(node) {
				cmd = change(m)
			}
		})
	}
	if err == nil && cmd == nil {
		err = fmt.Errorf("%w: the cluster has no node with this name", outcome.ErrInvalid)
	}
	if err != nil {
		return outcome.With(op, node, err, NotDone)
	}

	result, err := n.raft.Propose(ctx, cmd)
	if err == nil && result.GetCode() != statepb.Result_OK {
		return replica.Refused(op, node, result)
	}
	return outcome.With(op, node, err, Unknown)
}

// Drains returns the nodes that drain, for any cause, sorted by name. A node has handed over all that
// it can when its drain is Confirmed, and has no Work. Drains does not block: it reads this node's
// copy of the state, and fails while the node has no copy.
func (n *Node) Drains() (all []Drain, err error) {
	err = n.raft.View(func(m *state.Machine) { all = draining.All(m) })
	return all, outcome.With("list drains", "", err, NotDone)
}

// RequireForWork adds a check of something that the program needs for its work, such as a database.
// While the check fails, the node drains as with [Node.Drain], but /readyz is not affected; for that,
// pass the check to [Node.RequireForReady] too. Unlike a check for readiness, it must not depend on
// whether the node leads, owns shards or serves. The returned function removes the check.
// RequireForWork panics if check is nil.
//
// The node calls check() every second, and two calls never overlap. A call fails if it returns an
// error, panics, or takes five seconds. The drain begins when the check has failed for five seconds,
// or at once if it has never passed. It ends when the check has passed for 30 seconds. Each relapse
// doubles that time, up to ten minutes, until the node has been healthy for ten minutes.
//
// If most nodes that have a check of this name fail it, the fault is probably not theirs. Then only
// leaders move, and all nodes keep their shards and take calls. All nodes can read the check's error.
func (n *Node) RequireForWork(name string, check func() error) (remove func()) {
	if check == nil {
		panic("kith: RequireForWork " + name + ": check is nil")
	}
	return n.drainer.AddCheck(name, check)
}

// checkNotDrained returns the error of [Node.CheckReady] for a drain. It is not a condition of
// readiness, because the node is healthy: a roll-out may go on.
func (n *Node) checkNotDrained() error {
	var reason probe.Text
	switch d, _ := n.duties.Drain.Status(); {
	case d.Leaves():
		reason = "it is being removed"
	case d.Has(kithtype.DrainMaintenance):
		reason = draining.MaintenanceReason
	default:
		return nil
	}
	return notReady([]error{&probe.CheckError{Name: "drain", Err: reason}})
}

// canDrain reports whether a node's release can drain.
func (n *Node) canDrain(name string) bool {
	member, _ := n.gossip.Member(name)
	return draining.KnownTo(member.Version)
}

// runningHandlers is the work of the node's handlers. A removal would cut their calls off.
func (n *Node) runningHandlers(d Drain) (names []string) {
	if !d.Leaves() {
		return nil
	}
	for _, subject := range n.messages.Running() {
		names = append(names, fmt.Sprintf("the handler of %q", subject))
	}
	return names
}
