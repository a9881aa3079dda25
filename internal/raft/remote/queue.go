package remote

import (
	"context"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Leave gives up the slot with this token if it belongs to this session, no matter which node it was taken through.
// It returns the revision of the change and blocks until that is committed or ctx ends.
func Leave(ctx context.Context, r Replica, name *statepb.QueueName, session, token uint64) (uint64, error) {
	return propose(ctx, r, name, &statepb.Command{Op: &statepb.Command_Leave{Leave: &statepb.Leave{Queue: name, Session: session, Token: token}}})
}

// Update replaces the data of the slot with this token. It blocks as Leave does.
func Update(ctx context.Context, r Replica, name *statepb.QueueName, token uint64, data []byte) (uint64, error) {
	return propose(ctx, r, name, &statepb.Command{Op: &statepb.Command_UpdateSlot{UpdateSlot: &statepb.UpdateSlot{Queue: name, Token: token, Data: data}}})
}

// Revoke asks the holder of the slot with this token to release it, and does not wait for that.
func Revoke(ctx context.Context, r Replica, name *statepb.QueueName, token uint64) (uint64, error) {
	return propose(ctx, r, name, &statepb.Command{Op: &statepb.Command_Revoke{Revoke: &statepb.Revoke{Queue: name, Token: token}}})
}

func propose(ctx context.Context, r Replica, name *statepb.QueueName, cmd *statepb.Command) (uint64, error) {
	result, err := r.Propose(ctx, cmd)
	switch {
	case err != nil:
		return 0, err
	case result.GetCode() != statepb.Result_OK:
		return 0, queue.Refused("change slot", name.GetName(), result, 0)
	}
	return result.GetRevision(), nil
}
