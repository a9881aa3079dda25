package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/wakeup"
)

// Nodes report the highest feature level that they support in their handshakes, where earlier
// releases ignore it. The leader raises the level of the cluster when all members and observers have
// supported a higher one for raiseAfter. Until then any node can return to the former release (S9).
// The first observer, shard or command that needs a level ends the wait for that one: its program
// cannot return to an earlier release anyway. So does a command that fails without the reserves.
// Time alone never raises the level above state.DefaultFeature.
const raiseAfter = 10 * time.Minute

// supportedFeature returns the highest level that all members are known to support. One without a
// connection may have been downgraded meanwhile.
func supportedFeature(s *Status) uint64 {
	level := uint64(state.Feature)
	for _, m := range s.Members {
		level = min(level, max(m.FeatureLevel, s.FeatureLevel))
	}
	return level
}

// raiseFeature raises the feature level when that is due. It is called on each tick.
func (l *leader) raiseFeature() {
	s := l.status.Load()
	level := s.FeatureLevel
	if level < state.DefaultFeature {
		level = min(supportedFeature(s), state.DefaultFeature)
	}
	for level > s.FeatureLevel && l.obstacleTo(level) != nil {
		level--
	}

	if level <= s.FeatureLevel {
		l.featureSince = l.tick
		return
	}
	if time.Duration(l.tick-l.featureSince)*timeouts.Tick < raiseAfter {
		return
	}

	l.featureSince = l.tick
	l.spawn(func() { l.member.proposeFeature(level) })
}

func (c *core) proposeFeature(level uint64) {
	// After this time-out, members may have been downgraded.
	ctx, cancel := context.WithTimeout(c.ctx, c.allowWrite(10*time.Second))
	defer cancel()

	raise := &statepb.Command_RaiseFeature{RaiseFeature: &statepb.RaiseFeature{Level: level}}
	if _, err := c.propose(ctx, &statepb.Command{Op: raise}); err == nil { // else it is tried again
		c.log.Info("raised the feature level: earlier releases cannot be members any more", "level", level)
	}
}

// ErrNoObservers is matched by errors which say that the cluster takes no observer until an
// operator acts.
var ErrNoObservers = errors.New("the cluster takes no observers")

// AdmitObserver returns nil if the cluster takes another observer. If its feature level is too low
// and all members support a higher one, it has that raised now: starting an observer ends an
// upgrade. It blocks for three seconds at most. Errors that do not match ErrNoObservers are
// temporary.
func (r *Replica) AdmitObserver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	var reason error = outcome.ErrNoQuorum
	for r.Feature() < state.ObserverFeature {
		obstacle := make(chan error, 1)
		if r.call(ctx, func() { obstacle <- r.role.askToRaise() }) == nil {
			reason = cmp.Or(<-obstacle, outcome.ErrNoQuorum)
		}
		if errors.Is(reason, ErrNoObservers) {
			return reason
		}
		if !wakeup.Sleep(ctx, timeouts.Tick/2) {
			return fmt.Errorf("observers need feature level %d, and the cluster has not reached it yet: %w",
				state.ObserverFeature, reason)
		}
	}

	if len(r.observers.Load().registered) >= state.MaxObservers {
		return fmt.Errorf("%w any more: it has %d, which is the limit", ErrNoObservers, state.MaxObservers)
	}
	return nil
}

// askToRaise has the leader raise the level, unless this node knows a reason against that.
func (m *member) askToRaise() error {
	o := m.obstacleTo(state.ObserverFeature)
	switch {
	case o.isFinal():
		return fmt.Errorf("%w: they need feature level %d, and %s", ErrNoObservers, state.ObserverFeature, o)
	case m.leader != nil:
		m.leader.raiseNow(state.ObserverFeature)
	default:
		m.sendToLeader(link.KindRaise, nil)
	}

	if o != nil {
		return errors.New(o.String())
	}
	return nil
}

// raiseNow raises the level, if all nodes supported that when they were last met. Otherwise it
// returns one that did not.
func (l *leader) raiseNow(level uint64) *obstacle {
	if !l.termCommitted || l.raising || l.Feature() >= level {
		return nil
	}
	if o := l.obstacleTo(level); o != nil {
		return o
	}

	l.raising = true
	l.spawn(func() {
		l.member.proposeFeature(level)
		l.inbox.do(func() { l.raising = false })
	})
	return nil
}

// checkFeature returns an error for a command that would halt members.
func (c *core) checkFeature(cmd *statepb.Command) error {
	level := cmd.GetRaiseFeature().GetLevel()
	if level == 0 {
		return nil
	}
	if supported := supportedFeature(c.status.Load()); level > supported {
		return fmt.Errorf("%w: feature level %d: not all members are known to support more than level %d",
			outcome.ErrInvalid, level, supported)
	}
	return nil
}
