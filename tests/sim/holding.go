package sim

import (
	"context"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/shard"
)

// Owner is a node or a client.
type Owner interface {
	Lock(string, ...lock.Option) *lock.Lock
	Group(string, ...group.Option) *group.Group
	Shards(string, int, ...shard.Option) *shard.Set
}

// Holding is a way to work alone in the cluster. Run calls work when it is the owner's turn, and
// gives up the name "duty" afterwards. work is to return when ctx ends, or stop returns a closed channel.
type Holding struct {
	Name string
	Run  func(ctx context.Context, o Owner, work DutyFunc)
}

// DutyFunc is the work of a [Holding].
type DutyFunc func(ctx context.Context, stop func() <-chan struct{})

// The ways to hold a duty.
var (
	AsHolder = Holding{Name: "lock", Run: func(ctx context.Context, o Owner, work DutyFunc) {
		if held, err := o.Lock("duty").Acquire(ctx); err == nil {
			defer held.Release(ctx)
			work(held.Context(), held.Context().Done)
		}
	}}
	AsMember = Holding{Name: "member", Run: func(ctx context.Context, o Owner, work DutyFunc) {
		if m, err := o.Group("duty-members").Join(ctx); err == nil {
			defer m.Leave(ctx)
			if m.Wait(ctx, 1) == nil {
				work(m.Context(), m.Context().Done)
			}
		}
	}}
	AsLeader = Holding{Name: "leader", Run: func(ctx context.Context, o Owner, work DutyFunc) {
		o.Group("duty").Lead(ctx, 1, func(ctx context.Context) error {
			work(ctx, ctx.Done)
			return nil
		})
	}}
	AsShard = Holding{Name: "shard", Run: func(ctx context.Context, o Owner, work DutyFunc) {
		o.Shards("duty", 1).Run(ctx, func(ctx context.Context, s *shard.Shard) error {
			work(ctx, s.Draining)
			return nil
		})
	}}
)
