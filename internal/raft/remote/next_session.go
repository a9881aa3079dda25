package remote

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Calls take the client's session from this node's state, which saves a round trip. If the node is
// behind, that session may have ended before the call began. The call then continues in the
// client's next session, as it would on an up-to-date node. A call through [Bind] never moves to
// the next session.

// sessionCall finds or opens the session of a client, and may use it.
type sessionCall func(ctx context.Context, r Replica, client string, ttl time.Duration) (*consensus.Session, error)

// retryAfterEnd makes a call. If the session has ended, it catches up and makes the call once more.
// If the second attempt also finds an ended session, that session ended during the call.
func retryAfterEnd(ctx context.Context, r Replica, client string, ttl time.Duration, call sessionCall) (*consensus.Session, error) {
	// With the TTL 0 and no session on this node, the call catches up by itself.
	mayBeBehind := ttl > 0 || hasSession(r, client)

	s, err := call(ctx, r, client, ttl)
	if !errors.Is(err, outcome.ErrSessionEnded) || !mayBeBehind || isBound(r) {
		return s, err
	}

	if err := r.Barrier(ctx); err != nil {
		return nil, err
	}
	return call(ctx, r, client, ttl)
}

// Propose implements replica.Replica. If a transaction is refused because the session of its
// ephemeral keys has ended, it proposes the transaction once more, in the next session.
func (r *clientReplica) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	result, err := r.Replica.Propose(ctx, cmd)
	txn := cmd.GetTxn()
	if txn == nil || result.GetCode() != statepb.Result_NO_SESSION || isBound(r.Replica) {
		return result, err
	}

	next, err := r.Session(ctx) // this node has applied the refusal, so it has caught up
	if err != nil {
		return nil, queue.NotDone("", "", err, "")
	}

	return r.Replica.Propose(ctx, &statepb.Command{Op: &statepb.Command_Txn{Txn: &statepb.Txn{
		Conditions: txn.Conditions,
		Then:       moveToSession(txn.Then, next.ID),
		Otherwise:  moveToSession(txn.Otherwise, next.ID),
	}}})
}

// moveToSession returns a copy of ops in which the ephemeral keys belong to this session.
func moveToSession(ops []*statepb.Op, session uint64) []*statepb.Op {
	moved := make([]*statepb.Op, len(ops))
	for i, op := range ops {
		if op.Session != 0 {
			op = op.InSession(session)
		}
		moved[i] = op
	}
	return moved
}
