package consensus

import (
	"context"
	"slices"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// HasState reports whether the local state may be shown. While a new member catches up, its state
// is empty, or older than what this process has shown as a former member. While a node replays its
// log, its state is older than before the restart.
func (c *core) HasState() bool { return c.hasState.Load() }

// showState makes HasState true.
func (c *core) showState() {
	if !c.hasState.Load() {
		c.checkBase()
		c.hasState.Store(true)
		c.cfg.Notifier.WakeAll()
	}
}

// Replayed is closed when a member has applied the entries that were committed at its start. If the
// member has no state at that point, it must get the state from other nodes. On an observer, the
// channel is never closed.
func (c *core) Replayed() <-chan struct{} { return c.replayed }

// keptPeersLists is how many revisions of the agreed peers list a replica remembers.
const keptPeersLists = 64

// rememberPeers records the agreed peers list if it has changed. mu is held.
func (c *core) rememberPeers() {
	cluster, n := c.machine.Cluster(), len(c.peersLists)
	if n == 0 || c.peersLists[n-1].GetPeersRevision() != cluster.GetPeersRevision() {
		c.peersLists = append(c.peersLists[max(0, n+1-keptPeersLists):], cluster)
	}
}

// PeersLists returns the settings of the cluster at the latest revisions of its peers list, the
// oldest first. Revisions that this node has skipped by installing a snapshot are missing. The
// results are read-only.
func (c *core) PeersLists() []*statepb.Cluster {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Clone(c.peersLists)
}

func (c *core) copyState() *state.Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.machine.Snapshot()
}

// Snapshot returns a copy of the local state, which may lag behind the cluster's state. It takes as
// long as a write, and the copy stays the same while the state changes.
func (c *core) Snapshot(ctx context.Context) (*state.Snapshot, error) {
	var copied *state.Snapshot
	if err := c.call(ctx, func() { copied = c.copyState() }); err != nil {
		return nil, err
	}
	return copied, nil
}

// IsOnlyVoter reports whether no other member votes, as far as this node knows.
func (c *core) IsOnlyVoter() bool {
	return slices.Equal(c.cluster.Load().GetConfiguration().GetVoters(), []uint64{c.id})
}
