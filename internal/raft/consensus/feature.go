package consensus

import (
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Members report the highest feature level that they support in their handshakes, where earlier
// releases ignore it. The leader raises the level of the cluster when all members have supported a
// higher one for raiseAfter. Until then any node can return to the former release (S9).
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
	level := supportedFeature(s)
	if r.lead != r.id || level <= s.FeatureLevel {
		r.featureSince = r.tick
		return
	}
	if time.Duration(r.tick-r.featureSince)*tickInterval < raiseAfter {
		return
	}

	r.featureSince = r.tick
	r.wg.Go(func() {
		raise := &statepb.Command_RaiseFeature{RaiseFeature: &statepb.RaiseFeature{Level: level}}
		if _, err := r.Propose(r.ctx, &statepb.Command{Op: raise}); err == nil { // else the next period tries again
			r.log.Info("raised the feature level: earlier releases cannot be members any more", "level", level)
		}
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
