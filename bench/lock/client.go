package main

import (
	"context"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// registry lists the child processes and their jobs. ZooKeeper's servers are Java programs.
var registry = harness.Registry[client]{
	Kinds: map[string]func(context.Context, harness.Spec) (client, func(), error){
		"kith":           kithServer,
		"kith-load":      kithObserver,
		"etcd":           etcdServer,
		"etcd-load":      etcdLoad,
		"zookeeper-load": zookeeperLoad,
	},
	Jobs: map[string]func() harness.Job[client]{
		"lock":     func() harness.Job[client] { return new(lockJob) },
		"hold":     func() harness.Job[client] { return new(holdJob) },
		"failover": func() harness.Job[client] { return new(failoverJob) },
		"burden":   func() harness.Job[client] { return new(burdenJob) },
		"keep":     func() harness.Job[client] { return new(keepJob) },
		"join":     func() harness.Job[client] { return new(joinJob) },
		"leave":    func() harness.Job[client] { return new(leaveJob) },
	},
}

// client gives jobs access to a system.
type client interface {
	harness.Prober
	// lockers returns a locker for each target, and a function that closes them. Lockers of the same
	// lock exclude each other.
	lockers(ctx context.Context, targets []target) ([]locker, func(), error)
	// failoverLocker returns a locker. If it is the victim, the system detects its death as early as it
	// can. Otherwise it has a long session, if the system allows that.
	failoverLocker(ctx context.Context, t target, victim bool) (locker, func(), error)
	// newGroupClient returns a client that joins groups through node and lives as long as the process.
	newGroupClient(ctx context.Context, node int, name string) (groupClient, error)
	// memberships returns the memberships that joinJob creates and leaveJob ends.
	memberships() *openMemberships
}

// target is a lock, and the node through which a caller uses it.
type target struct {
	Node int
	Lock string
}

// locker acquires and releases one lock.
type locker interface {
	acquire(ctx context.Context) error
	release(ctx context.Context) error
}

// groupClient joins groups as one member.
type groupClient interface {
	join(ctx context.Context, group string) (leave func(context.Context) error, err error)
}

// openMemberships has a function for each membership that ends it.
type openMemberships struct{ leave []func(context.Context) error }

func (m *openMemberships) memberships() *openMemberships { return m }

// retry calls do until it succeeds or ctx ends, because a system that was paused or has lost a server
// may fail for a moment. It returns the number of failures, the first of them, and whether do has
// succeeded.
func retry(ctx context.Context, do func(context.Context) error) (failed int, first error, ok bool) {
	for {
		err := do(ctx)
		if err == nil {
			return failed, first, true
		}
		if failed++; first == nil {
			first = err
		}
		select {
		case <-ctx.Done():
			return failed, first, false
		case <-time.After(time.Millisecond):
		}
	}
}

// shareSessions returns a session for each target. Callers with a lock of their own share size sessions
// to each node. Callers of the same lock have one each, because a session can hold a lock only once.
func shareSessions[S any](targets []target, size int, open func(node, i int) (S, error)) ([]S, error) {
	callers := make(map[string]int)
	for _, t := range targets {
		callers[t.Lock]++
	}
	type key struct{ node, i int }
	shared := make(map[key]S)
	all := make([]S, len(targets))
	for i, t := range targets {
		k := key{t.Node, i % size}
		session, ok := shared[k]
		if callers[t.Lock] > 1 || !ok {
			var err error
			if session, err = open(t.Node, k.i); err != nil {
				return nil, err
			}
			shared[k] = session
		}
		all[i] = session
	}
	return all, nil
}
