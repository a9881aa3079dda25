package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/wakeup"
)

// Members report the highest feature level that they support in their handshakes, where earlier
// releases ignore it. The leader raises the level of the cluster when all members have supported a
// higher one for raiseAfter. Until then any node can return to the former release (S9). The first
// observer or shard ends that wait: its program cannot return to release 0.3.0 anyway.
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
func (r *Replica) raiseFeature() {
	s := r.status.Load()
	if r.lead != r.id || s.FeatureLevel == state.Feature || supportedFeature(s) <= s.FeatureLevel {
		r.featureSince = r.tick
		return
	}
	if time.Duration(r.tick-r.featureSince)*tickInterval < raiseAfter {
		return
	}

	r.featureSince = r.tick
	r.wg.Go(func() { r.proposeFeature(supportedFeature(s)) })
}

func (r *Replica) proposeFeature(level uint64) {
	ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second) // later, members may have been downgraded
	defer cancel()

	raise := &statepb.Command_RaiseFeature{RaiseFeature: &statepb.RaiseFeature{Level: level}}
	if _, err := r.propose(ctx, &statepb.Command{Op: raise}); err == nil { // else it is tried again
		r.log.Info("raised the feature level: earlier releases cannot be members any more", "level", level)
	}
}

// ErrNoObservers is matched by errors which say that the cluster takes no observer until an operator acts.
var ErrNoObservers = errors.New("the cluster takes no observers")

// AdmitObserver returns nil if the cluster takes another observer. If its feature level is too low and
// all members support a higher one, it has that raised now: starting an observer ends an upgrade. It
// blocks for three seconds at most. Errors that do not match ErrNoObservers are temporary.
func (r *Replica) AdmitObserver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	var reason error = outcome.ErrNoQuorum
	for r.Feature() < state.ObserverFeature {
		obstacle := make(chan error, 1)
		if r.call(ctx, func() { obstacle <- r.askToRaise() }) == nil {
			reason = cmp.Or(<-obstacle, outcome.ErrNoQuorum)
		}
		if errors.Is(reason, ErrNoObservers) {
			return reason
		}
		if !wakeup.Sleep(ctx, tickInterval/2) {
			return fmt.Errorf("observers need feature level %d, and the cluster has not reached it yet: %w", state.ObserverFeature, reason)
		}
	}

	if len(r.observers.Load().registered) >= state.MaxObservers {
		return fmt.Errorf("%w any more: it has %d, which is the limit", ErrNoObservers, state.MaxObservers)
	}
	return nil
}

// askToRaise has the leader raise the level, unless this node knows a reason against that.
func (r *Replica) askToRaise() error {
	if r.observing != nil {
		return nil // it has no state yet
	}

	err := r.obstacleToObservers()
	switch {
	case errors.Is(err, ErrNoObservers):
	case r.lead == r.id:
		r.raiseNow()
	default:
		r.send(r.lead, link.KindRaise, nil)
	}
	return err
}

// obstacleToObservers names a member that did not support observers when this node met it last, or else
// one that it has never met.
func (r *Replica) obstacleToObservers() (unknown error) {
	for _, mb := range r.machine.Cluster().GetMembers() {
		switch m := r.member(mb.GetRaftId()); {
		case m == nil || m.feature >= state.ObserverFeature:
		case m.greeted:
			return fmt.Errorf("%w: they need feature level %d, and %s runs a release that supports only level %d; upgrade all members first",
				ErrNoObservers, state.ObserverFeature, mb.GetName(), max(m.feature, 1))
		case r.needsPipes(mb.GetRaftId()):
			unknown = fmt.Errorf("%s does not answer, so its release is unknown; start it, or remove it from the peers list", mb.GetName())
		}
	}
	return unknown
}

// raiseNow raises the level to that of observers and shards, if this node leads and all members supported
// it when they were last met.
func (r *Replica) raiseNow() {
	if r.lead != r.id || !r.termCommitted || r.raising || r.Feature() >= state.ObserverFeature || r.obstacleToObservers() != nil {
		return
	}

	r.raising = true
	r.wg.Go(func() {
		r.proposeFeature(state.ObserverFeature)
		r.inbox.do(func() { r.raising = false })
	})
}

// checkFeature returns an error for a command that would halt members.
func (r *Replica) checkFeature(cmd *statepb.Command) error {
	level := cmd.GetRaiseFeature().GetLevel()
	if level == 0 {
		return nil
	}
	if supported := supportedFeature(r.status.Load()); level > supported {
		return fmt.Errorf("%w: feature level %d: not all members are known to support more than level %d", outcome.ErrInvalid, level, supported)
	}
	return nil
}

// Feature returns the feature level of the cluster, as far as this node knows.
func (r *Replica) Feature() uint64 { return r.cluster.Load().GetFeature() }
