package shard_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

const setName = "tenants"

type function = func(context.Context, *shard.Shard) error

// service is a cluster in virtual time that runs one set. It fails the test if two functions run
// for one shard with live contexts, or if a token does not grow.
type service struct {
	*kithtest.Cluster
	t     *testing.T
	count int
	wg    sync.WaitGroup

	mu     sync.Mutex
	owners map[int]ownership // the last one of each shard
	starts int
}

type ownership struct {
	ctx   context.Context
	node  string
	token uint64
}

func withService(t *testing.T, nodes, count int, test func(t *testing.T, s *service)) {
	options := kithtest.Options{
		Conditions: memnet.Conditions{Delay: time.Millisecond},
		Logger:     slog.New(slog.DiscardHandler),
		Patience:   2 * time.Minute,
	}
	withOptions(t, nodes, count, options, test)
}

func withOptions(t *testing.T, nodes, count int, options kithtest.Options, test func(t *testing.T, s *service)) {
	kithtest.Virtual(t, nodes, options, func(t *testing.T, c *kithtest.Cluster) {
		s := &service{Cluster: c, t: t, count: count, owners: make(map[int]ownership)}
		t.Cleanup(s.wg.Wait)

		for _, n := range c.Nodes() {
			if err := n.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		test(t, s)
	})
}

// echo replies with the index of the shard, the key and the body.
func echo(_ context.Context, s *shard.Shard) error {
	s.Handle(func(_ context.Context, r transport.Message) (transport.Message, error) {
		return transport.Message{Body: fmt.Appendf(nil, "%d %s %s", s.Index(), r.Subject, r.Body)}, nil
	})

	<-s.Draining()
	return nil
}

func (s *service) set(node string, options ...shard.Option) *shard.Set {
	return s.Node(node).Shards(setName, s.count, options...)
}

// run starts a worker. stop ends it and returns the result of Run.
func (s *service) run(node string, fn function, options ...shard.Option) (stop func() error) {
	return s.runOn(s.Node(node), fn, options...)
}

func (s *service) runOn(node *kith.Node, fn function, options ...shard.Option) (stop func() error) {
	ctx, cancel := context.WithCancel(s.t.Context())
	result := make(chan error, 1)

	s.wg.Go(func() {
		result <- node.Shards(setName, s.count, options...).Run(ctx, func(ctx context.Context, owned *shard.Shard) error {
			s.record(owned.Index(), ownership{ctx, node.Name(), owned.Token()})
			return fn(ctx, owned)
		})
	})

	return sync.OnceValue(func() error {
		cancel()
		return <-result
	})
}

func (s *service) runAll(fn function, options ...shard.Option) {
	for _, n := range s.Nodes() {
		s.runOn(n, fn, options...)
	}
	s.awaitBalanced(len(s.Nodes()))
}

func (s *service) record(index int, now ownership) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if now.ctx.Err() != nil { // it was lost before its goroutine ran
		return
	}

	before, ok := s.owners[index]
	if ok && (before.ctx.Err() == nil || before.token >= now.token) {
		s.t.Errorf("shard %d starts on %s with token %d; on %s it has token %d and the error %v",
			index, now.node, now.token, before.node, before.token, before.ctx.Err())
	}
	s.owners[index] = now
	s.starts++
}

// started returns how often a function was started.
func (s *service) started() int {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.starts
}

// running returns the number of shards whose function has a live context.
func (s *service) running() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, o := range s.owners {
		if o.ctx.Err() == nil {
			n++
		}
	}
	return n
}

// status returns the set as the last node sees it.
func (s *service) status() shard.Status {
	nodes := s.Nodes()
	status, _ := nodes[len(nodes)-1].Shards(setName, s.count).Status()
	return status
}

// awaitSettled waits until the set has so many workers, and all shards run where they are planned
// and have a successor.
func (s *service) awaitSettled(workers int, also func(shard.Status) bool) (status shard.Status) {
	s.t.Helper()

	unsettled := func(i shard.Info) bool {
		return i.Owner == "" || i.Owner != i.Planned || i.Moving || workers > 1 && i.Successor == ""
	}
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		status = s.status()
		if len(status.Workers) == workers && !slices.ContainsFunc(status.Shards, unsettled) && s.running() == s.count && also(status) {
			return status
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%d shards run, and %d workers have not settled: %+v\n%+v", s.running(), workers, status.Workers, status.Shards[:min(len(status.Shards), 64)])
		}
	}
}

// awaitBalanced also waits until the numbers of shards differ by at most one.
func (s *service) awaitBalanced(workers int) shard.Status {
	s.t.Helper()

	return s.awaitSettled(workers, func(status shard.Status) bool {
		counts := owned(status)
		return slices.Max(counts)-slices.Min(counts) <= 1
	})
}

func owned(status shard.Status) (counts []int) {
	for _, w := range status.Workers {
		counts = append(counts, w.Owned)
	}
	return counts
}

// ownedBy returns the indexes of a node's shards.
func ownedBy(status shard.Status, node string) (indexes []int) {
	for _, i := range status.Shards {
		if i.Owner == node {
			indexes = append(indexes, i.Index)
		}
	}
	return indexes
}

// keyOf returns a key that belongs to a shard.
func (s *service) keyOf(index int) string { return keyOf(index, s.count) }

func keyOf(index, count int) string {
	for i := 0; ; i++ {
		if key := strconv.Itoa(i); shard.Of(key, count) == index {
			return key
		}
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// served returns the number of shards that have loaded.
func (s *service) served() int {
	return len(slices.DeleteFunc(s.status().Shards, func(i shard.Info) bool { return i.Age == 0 }))
}
