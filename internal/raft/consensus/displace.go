package consensus

import (
	"context"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// proposeDisplacing is propose. If the quota refuses a write while the keys under state.FormerPrefix
// take room, it deletes them and proposes the write again.
func (c *core) proposeDisplacing(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	result, err := c.propose(ctx, cmd)
	if result.GetCode() != statepb.Result_QUOTA || !state.Displaces(cmd) {
		return result, err
	}

	helps := false
	c.View(func(m *state.Machine) {
		since, _, _ := m.Changes(state.FormerPrefix, result.GetRevision(), 1) // another write may have been faster
		helps = (len(since) > 0 || m.HasKeys(state.FormerPrefix)) && !m.HasKeys(state.RestoringPrefix)
	})
	if !helps {
		return result, err
	}

	c.log.Warn("deleting the former journals of all sets, because the quota is full")
	remove := &statepb.Txn{Then: []*statepb.Op{{Kind: statepb.Op_DELETE_PREFIX, Key: state.FormerPrefix}}}
	if _, failed := c.propose(ctx, &statepb.Command{Op: &statepb.Command_Txn{Txn: remove}}); failed != nil {
		return result, err
	}
	return c.propose(ctx, cmd)
}
