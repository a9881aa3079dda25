package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	idleSettle  = 3 * time.Second // longest wait before idle CPU is measured
	leaveCount  = 200             // how many members leave at most
	joinWorkers = 64              // members that join at the same time
)

// groupMember joins groups through a node.
type groupMember struct {
	Node int
	Name string
}

// joinJob makes each member join each group and stay there.
type joinJob struct {
	Groups  int
	Members []groupMember
}

// Run returns only an error.
func (j *joinJob) Run(ctx context.Context, c client) (any, error) {
	var members []groupClient
	for _, m := range j.Members {
		member, err := c.newGroupClient(ctx, m.Node, m.Name)
		if err != nil {
			return nil, err
		}
		members = append(members, member)
	}
	leave := make([]func(context.Context) error, j.Groups*len(members))
	err := harness.Parallel(joinWorkers, len(leave), func(_, i int) (err error) {
		leave[i], err = members[i%len(members)].join(ctx, fmt.Sprintf("group-%06d", i/len(members)))
		return err
	})
	c.memberships().leave = leave
	return nil, err
}

// leaveJob ends memberships, one after another.
type leaveJob struct{ Count int }

// Run returns the duration of each request.
func (l *leaveJob) Run(ctx context.Context, c client) (any, error) {
	all := c.memberships()
	if len(all.leave) < l.Count {
		return nil, errors.New("too few members have joined")
	}
	var durations []time.Duration
	for _, leave := range all.leave[:l.Count] {
		start := time.Now()
		if err := leave(ctx); err != nil {
			return nil, fmt.Errorf("leave: %w", err)
		}
		durations = append(durations, time.Since(start))
	}
	return durations, nil
}

// measureGroups measures the costs of many groups. It comes last, because the groups remain.
func (b *bench) measureGroups() error {
	if !b.filter.MatchAny(memoryName(b.groups), idleName(b.groups), leaveName(b.groups)) {
		return nil
	}
	for _, sys := range b.systems {
		harness.Progress("%d groups: %s", b.groups, sys.Name)
		if err := sys.Cluster.Resume(); err != nil {
			return err
		}
		if err := b.measureGroupsOf(sys); err != nil {
			return err
		}
		if err := sys.Cluster.Pause(); err != nil {
			return err
		}
	}
	return nil
}

// measureGroupsOf does not pause the system between measurements, because sessions would expire.
func (b *bench) measureGroupsOf(sys *harness.System) error {
	c := sys.Cluster
	before, err := c.Memory()
	if err != nil {
		return err
	}
	jobs := make(map[*harness.Child]*joinJob)
	for i := range groupSize {
		m := groupMember{i % harness.ClusterSize, fmt.Sprint("member-", i)}
		j := jobs[sys.Worker(m.Node)]
		if j == nil {
			j = &joinJob{Groups: b.groups}
			jobs[sys.Worker(m.Node)] = j
		}
		j.Members = append(j.Members, m)
	}
	for worker, j := range jobs {
		if err := worker.Call(harness.FillTimeout, "join", j, nil); err != nil {
			return err
		}
	}
	time.Sleep(min(idleSettle, b.IdleWindow()))
	idle, err := harness.IdleCPU(c.PIDs(), b.IdleWindow())
	if err != nil {
		return err
	}
	b.report.AddMetric(idleName(b.groups), "%", sys, idle)
	after, err := c.Memory()
	if err != nil {
		return err
	}
	if sys.Name != zookeeper { // the size of a JVM does not depend on its live data
		b.report.AddMetric(memoryName(b.groups), "MiB", sys, (after-before)/(1<<20))
	}
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	var durations []time.Duration
	l := leaveJob{Count: min(leaveCount, b.groups)}
	if err := sys.Worker(c.Follower(leader)).Call(harness.FillTimeout, "leave", l, &durations); err != nil {
		return err
	}
	b.report.AddMetric(leaveName(b.groups), "ms", sys, harness.Milliseconds(harness.Median(durations)))
	return nil
}
