package consensus

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/internal/wakeup"
)

// A command that needs a higher feature level waits while its node asks the leader for that. Only
// the leader has met all members and observers, so it raises the level or names a node that is in
// the way. A leader of an earlier release ignores the question, but its handshake shows that.

// unknownPatience is how long a command waits for a node whose release the leader does not know.
const unknownPatience = 3 * time.Second

// obstacle is a node that keeps the cluster from a feature level.
type obstacle struct {
	Node string `json:"node"`
	// Supports is its highest level, 0 if that is unknown.
	Supports uint64 `json:"supports,omitempty"`
	Observer bool   `json:"observer,omitempty"`
}

// isFinal reports whether there is an obstacle that only an upgrade removes.
func (o *obstacle) isFinal() bool { return o != nil && o.Supports != 0 }

// String describes the node and the remedy.
func (o *obstacle) String() string {
	switch {
	case o.isFinal() && o.Observer:
		return fmt.Sprintf("the observer %s runs a release that supports only level %d; upgrade all observers first", o.Node, o.Supports)
	case o.isFinal():
		return fmt.Sprintf("%s runs a release that supports only level %d; upgrade all members first", o.Node, o.Supports)
	case o.Observer:
		return fmt.Sprintf("the observer %s does not answer, so its release is unknown; retry when its session has ended", o.Node)
	}
	return fmt.Sprintf("%s does not answer, so its release is unknown; start it, or remove it from the peers list", o.Node)
}

// obstacleTo returns a node that did not support the level when this one met it last, or else one
// that it has never met, or else nil.
func (r *roster) obstacleTo(level uint64) (unknown *obstacle) {
	for _, mb := range r.known.machine.Cluster().GetMembers() {
		switch p := r.peer(mb.GetRaftId()); {
		case p == nil || p.feature >= level:
		case p.greeted:
			return &obstacle{Node: mb.GetName(), Supports: max(p.feature, 1)}
		case r.known.needsPipes(mb.GetRaftId()):
			unknown = &obstacle{Node: mb.GetName()}
		}
	}

	for _, a := range r.attached { // also those that have not registered yet
		if supports := max(a.feature, state.ObserverFeature); supports < level {
			return &obstacle{Node: a.GetName(), Supports: supports, Observer: true}
		}
	}
	for _, o := range r.known.machine.Observers() {
		if r.attached[o.GetId()] == nil {
			unknown = &obstacle{Node: o.GetName(), Observer: true}
		}
	}
	return unknown
}

// awaitFeature blocks until the cluster has the feature level that cmd needs. It fails as Propose
// does, and with ErrInvalid if a node is in the way.
func (c *core) awaitFeature(ctx context.Context, cmd *statepb.Command) error {
	// Load must not end the way back to an earlier release, so this command raises no level.
	if cmd.GetSetSessionTtl() != nil && c.Feature() < state.StretchFeature {
		return c.failed(fmt.Errorf("%w: changing the TTL of a session needs feature level %d",
			outcome.ErrInvalid, state.StretchFeature), outcome.NotDone)
	}

	level, what := state.RequiredFeature(cmd)
	return c.awaitLevel(ctx, level, what)
}

// proposeWithReserves is propose. If a limit refuses the command for want of the reserves, it has
// the feature level raised and proposes the command again. If a node is in the way, the refusal stands.
func (c *core) proposeWithReserves(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	hadReserves := c.Feature() >= state.ReserveFeature
	result, err := c.proposeDisplacing(ctx, cmd)

	helps := false
	switch code := result.GetCode(); code {
	case statepb.Result_QUOTA, statepb.Result_TOO_MANY_SESSIONS, statepb.Result_QUEUE_FULL:
		c.View(func(m *state.Machine) { helps = !hadReserves && m.ReservesMayAdmit(cmd, code) })
	}

	if helps && c.awaitLevel(ctx, state.ReserveFeature, "reserves") == nil {
		return c.propose(ctx, cmd)
	}
	return result, err
}

// awaitLevel is awaitFeature for a level. what needs it, in the plural.
func (c *core) awaitLevel(ctx context.Context, level uint64, what string) error {
	if c.Feature() >= level {
		return nil
	}

	backoff := retry.Backoff{Min: time.Millisecond, Max: timeouts.Tick}
	began, earlier := c.clock(), c.obstacle.Load()
	for {
		// This waits for a leader, and brings the level to nodes that get their entries in batches.
		if err := c.Barrier(ctx); err != nil || c.Feature() >= level {
			return err
		}

		o := oldMember(c.status.Load(), level)
		if answer := c.obstacle.Load(); o == nil && answer != earlier {
			o, earlier = answer, answer
		}
		if o.isFinal() || o != nil && c.clock()-began >= unknownPatience {
			return c.failed(fmt.Errorf("%w: %s need feature level %d, and the cluster has level %d: %s",
				outcome.ErrInvalid, what, level, c.Feature(), o), outcome.NotDone)
		}

		c.inbox.do(func() { c.driver.requireFeature(level) })
		if !wakeup.Sleep(ctx, backoff.Next()) {
			return c.failed(c.timedOut(ctx), outcome.NotDone)
		}
	}
}

// oldMember returns a connected member that does not support the level, nil if there is none.
func oldMember(s *Status, level uint64) *obstacle {
	for _, m := range s.Members {
		if m.FeatureLevel != 0 && m.FeatureLevel < level {
			return &obstacle{Node: m.Name, Supports: m.FeatureLevel}
		}
	}
	return nil
}

// requireFeature implements driver.
func (m *member) requireFeature(level uint64) {
	if m.leader == nil {
		m.sendToLeader(link.KindRequire, binary.AppendUvarint(nil, level))
	} else if o := m.leader.raiseNow(level); o != nil {
		m.obstacle.Store(o)
	}
}

// requireFeature implements driver.
func (o *observer) requireFeature(level uint64) {
	o.sendToLeader(link.KindRequire, binary.AppendUvarint(nil, level))
}

// acceptRequire passes the question of a member or an observer to the Raft loop.
func (m *member) acceptRequire(body []byte, from uint64) error {
	level, n := binary.Uvarint(body)
	if n <= 0 {
		return errFrame
	}
	if level > state.Feature {
		return nil // the sender sees that in this node's handshake
	}

	m.later(len(body), func() { m.ifLeading(func(l *leader) { l.answerRequire(level, from) }) })
	return nil
}

// answerRequire raises the level, or tells the node that has asked for it why not.
func (l *leader) answerRequire(level, from uint64) {
	if o := l.raiseNow(level); o != nil {
		answer, _ := json.Marshal(o) // numbers and text
		l.sendFrame(from, link.KindObstacle, answer)
	}
}

// acceptObstacle records the leader's answer, for awaitFeature.
func (c *core) acceptObstacle(body []byte) error {
	o := new(obstacle)
	if err := json.Unmarshal(body, o); err != nil {
		return errFrame
	}
	c.obstacle.Store(o)
	return nil
}
