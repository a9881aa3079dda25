package queue

import (
	"context"
	"strings"

	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// FollowDrain makes the slots of m and of its handles follow the drain of their node. Call it before
// the first slot is taken.
func (m *Manager) FollowDrain(node *draining.Node) { m.watches.FollowDrain(node) }

// FollowDrain is [Manager.FollowDrain] for all managers that share w.
func (w *Watches) FollowDrain(node *draining.Node) { w.drain = node }

// Drains reports whether the manager's node drains. It does not block.
func (m *Manager) Drains() bool {
	if m.watches.drain == nil {
		return false
	}
	status, _ := m.watches.drain.Status()
	return status.Active()
}

// precedence returns the precedence with which a request enters its queue. A request that competes
// for work first waits until the cluster knows whether the node drains.
func (m *Manager) precedence(ctx context.Context, r *Request) uint64 {
	isWorker := r.Kind == statepb.QueueName_GROUP && strings.HasPrefix(r.Queue, state.ShardPrefix)
	if m.watches.drain != nil && (r.GivesWay > 0 || isWorker) {
		m.watches.drain.Settle(ctx)
	}

	if r.GivesWay > 0 && r.Limit > 0 && m.Drains() {
		return r.Precedence + draining.Demotion
	}
	return r.Precedence
}

// giveWay ends the slot's context with ErrRevoked when the slot must queue again, because of a drain.
// It runs until the slot has left. For a holder in another process it ends with the request, whose
// context is ctx.
func (s *Slot) giveWay(ctx context.Context, leaders int) {
	member := draining.Member{Replica: s.manager.replica, Node: s.manager.watches.drain, Group: s.name.name, Token: s.token, Leaders: leaders}
	defer member.Node.AddWork(member.Work)()

	following, cancel := context.WithCancel(s.ctx)
	defer cancel()
	var requested <-chan struct{}
	if isForRemoteHolder(ctx) {
		requested = ctx.Done()
		defer context.AfterFunc(ctx, cancel)()
	}

	if member.AwaitTurn(following) {
		s.cancel(ErrRevoked)
	}
	select {
	case <-s.ended:
	case <-s.lease.Done():
	case <-requested:
	case <-s.manager.replica.Context().Done():
	}
}
