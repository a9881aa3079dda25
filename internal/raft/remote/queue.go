package remote

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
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

// Revocation is a slot whose holder was asked to release it (S13).
type Revocation struct {
	Kind statepb.QueueName_Kind
	// Queue is the name of the lock or group. For a shard, see state.ShardOfLock.
	Queue string
	Token uint64
}

// revocationsPatience bounds the wait for a current state, so that a node with a slow disk still
// answers renewals in time.
const revocationsPatience = 100 * time.Millisecond

// Revocations returns the revoked slots of a session, by token. It blocks for a moment at most. If
// this node cannot catch up in that time, it reads the state that it has: a later call returns the
// revocations that this call has missed.
func Revocations(ctx context.Context, r Replica, session uint64) (all []Revocation) {
	ctx, cancel := context.WithTimeout(ctx, revocationsPatience)
	defer cancel()
	_ = r.Barrier(ctx)

	handles := handlesQueue(session).Name
	_ = r.View(func(m *state.Machine) {
		for q, s := range m.SessionSlots(session) {
			if s.Revoked && q.Name != handles {
				all = append(all, Revocation{q.Kind, q.Name, s.FencingToken()})
			}
		}
	})
	slices.SortFunc(all, func(a, b Revocation) int { return cmp.Compare(a.Token, b.Token) })
	return all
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
