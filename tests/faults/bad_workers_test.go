package faults_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// defect is what is wrong with a worker.
type defect string

const (
	failsAtOnce defect = "fails at once"
	failsLater  defect = "fails after Handle"
	hangs       defect = "hangs while it loads"
	unreachable defect = "cannot be called"
	isDrained   defect = "is drained"
)

// badRelease gives some workers of a shardService a defect, between its deployment and its rollback.
type badRelease struct {
	defects   map[string]defect // by node; read-only
	good      []string          // the other nodes
	maxShards int               // of each worker; the good ones have room for all

	// doomed has, by shard, the token of the last owner that fails after Handle. It looks sound until
	// then, which can be after the rollback.
	doomed []atomic.Uint64

	// The workers restart when these end. Those that fail recover without a restart.
	before, during   context.Context
	deploy, rollBack context.CancelFunc
}

func newBadRelease(ctx context.Context, chance *rand.Rand, names []string, count int) *badRelease {
	r := &badRelease{defects: make(map[string]defect), maxShards: count, doomed: make([]atomic.Uint64, count)}
	r.before, r.deploy = context.WithCancel(ctx)
	r.during, r.rollBack = context.WithCancel(ctx)

	bad := 1 + chance.IntN(len(names)-1)
	kinds := []defect{failsAtOnce, failsLater, hangs, isDrained, unreachable}
	for n, i := range chance.Perm(len(names)) {
		if n >= bad {
			r.good = append(r.good, names[i])
			continue
		}

		// Of three nodes, two that cannot be called look like three.
		if r.defects[names[i]] = kinds[chance.IntN(len(kinds))]; r.defects[names[i]] == unreachable && len(names) == 3 {
			kinds = kinds[:len(kinds)-1]
		}
	}

	if chance.IntN(2) == 0 {
		r.maxShards = (count + len(r.good) - 1) / len(r.good)
	}
	return r
}

// restarts returns a context that ends when the worker that starts now on a node must restart.
func (r *badRelease) restarts(name string) context.Context {
	switch d := r.defects[name]; {
	case r.before.Err() == nil && (d == failsAtOnce || d == failsLater || d == hangs):
		return r.before
	case r.during.Err() == nil && d == hangs:
		return r.during
	}
	return context.Background()
}

// misbehave is the function of a shard on a node with a defect. It returns nil at once on others.
func (s *shardService) misbehave(ctx context.Context, node string, owned *shard.Shard) error {
	r := s.release
	if r.before.Err() == nil || r.during.Err() != nil {
		return nil
	}

	switch r.defects[node] {
	case failsAtOnce:
	case failsLater:
		r.doomed[owned.Index()].Store(owned.Token())
		owned.Handle(func(context.Context, transport.Message) (transport.Message, error) {
			return transport.Message{}, transport.ErrNoHandler
		})
		wakeup.Sleep(ctx, s.randomTime(1500))
	case hangs:
		<-ctx.Done()
	default:
		return nil
	}
	return errors.New("a bad release")
}

// surviveBadRelease checks that the good workers serve all shards while the others have their
// defects. With tight, the quota has no room for successors meanwhile.
func (s *shardService) surviveBadRelease(tight bool) {
	r, node := s.release, s.c.Node(s.release.good[0])
	s.t.Logf("defects: %v; at most %d of %d shards each; tight quota: %v", r.defects, r.maxShards, s.count, tight)
	if tight {
		defer s.fillQuota(node)()
	}

	r.deploy()
	defer r.rollBack()
	defer s.c.Heal()
	for name, d := range r.defects {
		switch d {
		case unreachable:
			s.c.BlockMessagePort(name)
		case isDrained:
			s.must(node.DrainShards(s.t.Context(), name))
			defer func() { s.must(node.UndrainShards(s.t.Context(), name)) }()
		}
	}

	set := s.set(node)
	unserved := func(i shard.Info) bool {
		return i.Age == 0 || !slices.Contains(r.good, i.Owner) || r.defects[i.Planned] != ""
	}
	for deadline := time.Now().Add(90 * time.Second); ; time.Sleep(200 * time.Millisecond) {
		status, err := set.Status()
		if err == nil && !slices.ContainsFunc(status.Shards, unserved) {
			break
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("the good workers do not serve all shards: %+v, error %v", status, err)
		}
	}
	s.callEachShard(set, "bad-")
	s.wantReadyForShards(r.good)
}

// fillQuota leaves little of the quota of locks, until free is called.
func (s *shardService) fillQuota(node *kith.Node) (free func()) {
	s.must(node.SetLimits(s.t.Context(), kith.Limits{StateBytes: 8 << 20}))

	// The bad workers will restart. Without a good one the set would end, and have no room to start again.
	good := func(w shard.Worker) bool { return w.Node == node.Name() && !w.Leaving }
	s.c.Await("the set to run", func() bool {
		status, err := s.set(node).Status()
		return err == nil && slices.ContainsFunc(status.Workers, good) &&
			!slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return i.Owner == "" })
	})

	var usage state.Usage
	s.must(node.Sys().View(func(m *state.Machine) { usage = m.Usage() }))
	ballast, err := node.Group("ballast").Join(s.t.Context(), group.Data(make([]byte, usage.OtherQuota-usage.Other-20<<10)))
	s.must(err)
	return func() { _ = ballast.Leave(s.t.Context()) } // fails only if it is gone already
}

func (s *shardService) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// shardCounter fails the test if a worker has more shards than it may.
type shardCounter struct {
	mu       sync.Mutex
	contexts []context.Context
}

func (c *shardCounter) add(ctx context.Context, s *shardService) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.contexts = slices.DeleteFunc(append(c.contexts, ctx), func(ctx context.Context) bool { return ctx.Err() != nil })
	if len(c.contexts) > s.release.maxShards {
		s.t.Errorf("a worker has %d shards, want at most %d", len(c.contexts), s.release.maxShards)
	}
}
