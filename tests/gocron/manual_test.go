package gocron_test

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/go-co-op/gocron/v2"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
)

// elector is a gocron.Elector.
type elector struct{ member atomic.Pointer[group.Member] }

func (e *elector) IsLeader(context.Context) error {
	if m := e.member.Load(); m == nil || !m.Leading(1) {
		return errors.New("this replica does not lead")
	}
	return nil
}

// schedule runs task each minute on one replica, until ctx or the node ends. Call it on every replica.
//
// While the group has no leader, the task does not run. A run can repeat or overlap when the leader
// changes. Do not build gocron's Locker on a lock: a short job releases the lock before a replica
// with a later clock asks, and so runs twice.
func schedule(ctx context.Context, node *kith.Node, task func()) error {
	e := new(elector)
	scheduler, err := gocron.NewScheduler(gocron.WithDistributedElector(e))
	if err != nil {
		return err
	}
	defer scheduler.Shutdown()

	if _, err := scheduler.NewJob(gocron.CronJob("* * * * *", false), gocron.NewTask(task)); err != nil {
		return err
	}
	scheduler.Start()

	// Lead joins the group again after a partition. Let Node.Leave end it, not a signal.
	return node.Group("scheduler").Lead(ctx, 1, func(ctx context.Context) error {
		e.member.Store(group.MemberOf(ctx))
		<-ctx.Done()
		return nil
	})
}
