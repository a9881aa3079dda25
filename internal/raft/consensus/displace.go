package consensus

import (
	"context"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// proposeDisplacing is like propose. If the quota refuses a write only because of the copies under
// state.FormerPrefix, it deletes enough of these copies and proposes the write again.
func (c *core) proposeDisplacing(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	for {
		result, err := c.propose(ctx, cmd)
		if result.GetCode() != statepb.Result_QUOTA || !state.Displaces(cmd) || !c.makeRoom(ctx, cmd.GetTxn(), result.GetRevision()) {
			return result, err
		}
	}
}

// makeRoom deletes former copies so that a transaction fits into the quota. refusedAt is the
// revision at which the transaction was refused. makeRoom reports whether another attempt might
// succeed.
func (c *core) makeRoom(ctx context.Context, t *statepb.Txn, refusedAt uint64) bool {
	var deletions []*statepb.Command
	var fits, changed bool
	c.View(func(m *state.Machine) {
		since, _, _ := m.Changes(state.FormerPrefix, refusedAt, 1) // another write may have been faster
		if len(since) > 0 || m.HasKeys(state.FormerPrefix) {
			deletions, fits = m.RoomFor(t)
			changed = m.Revision() > refusedAt
		}
	})

	for _, deletion := range deletions {
		result, err := c.propose(ctx, deletion)
		if err != nil {
			return false
		}
		if ops := result.GetOps(); len(ops) > 0 && ops[0].Deleted > 0 {
			c.log.Warn("deleted the former journals of a set, because the quota is full", "prefix", deletion.GetTxn().Then[0].Key)
		}
		changed = changed || result.GetRevision() > refusedAt
	}
	return fits && changed
}
