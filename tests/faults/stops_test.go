package faults_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// TestRandomStops deploys random clusters: nodes leave, some in a hurry or with a handler that hangs,
// and start again. Their holders need time to stop, and must never overlap. They must outlast a short
// handler, and a node that sends to the live members must not block.
func TestRandomStops(t *testing.T) {
	forSeeds(t, max(*faultsSeeds/2, 1), func(t *testing.T, seed uint64) {
		chance := rand.New(rand.NewPCG(seed, 0))
		size, opts, b := randomCluster(t, seed, chance)
		kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			names := kithtest.Names(size)
			sim.SlowSyncs(c, names, b.sync)

			var wg sync.WaitGroup
			defer wg.Wait()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			holders := newSlowHolders(t, seed)
			holders.leaderBound = 1500 * time.Millisecond // what Leave grants even in a hurry
			wg.Go(func() { holders.run(ctx, c, names) })

			for range 4 {
				var node *kith.Node
				how := slowHoldings[chance.IntN(len(slowHoldings))]
				c.Await("a "+how.Name+" works", func() bool { node = holders.worker(how); return node != nil })

				if chance.IntN(3) == 0 {
					sim.StartHandler(t, node, "hang", func(context.Context) { <-node.Context().Done() })
				}
				leaving := t.Context()
				if chance.IntN(3) == 0 {
					leaving = sim.CanceledContext()
				}

				sim.StartHandler(t, node, "short", func(context.Context) {
					if time.Sleep(200 * time.Millisecond); holders.worker(how) != node {
						t.Errorf("the %s on %s has stopped before a handler", how.Name, node.Name())
					}
				})
				var sender sync.WaitGroup
				if others := sim.OtherNodes(c, node); len(others) > 0 && leaving.Err() == nil {
					sender.Go(func() {
						if _, err := sim.SendToMembers(ctx, others[0], node.Name()); err != nil {
							t.Error(err)
						}
					})
				}

				_ = node.Leave(leaving) // a slow cluster can run out of time, which must be safe too
				sender.Wait()
				c.Restart(node.Name())
				sim.AwaitReady(t, c)
			}
		})
	})
}

var slowHoldings = []sim.Holding{sim.AsHolder, sim.AsMember, sim.AsLeader}

// slowHolders compete on all nodes, and need a random time within their bound to stop. They fail the
// test if one begins before the former has finished, unless the former's process was killed.
type slowHolders struct {
	t *testing.T
	// leaderBound is the time that leaders may take during Leave, if it is not 0. Set it only where
	// no fault ends sessions: those leave just the grace.
	leaderBound time.Duration

	mu      sync.Mutex // guards the fields below
	chance  *rand.Rand
	working map[string]*kith.Node // by the name of the holding
	killed  map[*kith.Node]bool
}

func newSlowHolders(t *testing.T, seed uint64) *slowHolders {
	return &slowHolders{
		t:       t,
		chance:  rand.New(rand.NewPCG(seed, 2)),
		working: make(map[string]*kith.Node),
		killed:  make(map[*kith.Node]bool),
	}
}

// run keeps holders on the nodes, also after restarts, until ctx ends.
func (s *slowHolders) run(ctx context.Context, c *kithtest.Cluster, names []string) {
	var wg sync.WaitGroup
	defer wg.Wait()

	for _, name := range names {
		for _, how := range slowHoldings {
			wg.Go(func() {
				for ; ctx.Err() == nil; sim.Pause(ctx) {
					if node := sim.RunningNode(c, name); node != nil {
						how.Run(ctx, node, func(held context.Context, _ func() <-chan struct{}) { s.work(ctx, held, how, node) })
					}
				}
			})
		}
	}
}

// work lasts until held or ctx ends, and then as long as it needs to stop.
func (s *slowHolders) work(ctx, held context.Context, how sim.Holding, node *kith.Node) {
	if held.Err() != nil {
		return
	}
	share := s.begin(how, node)
	defer s.finish(how, node)

	select {
	case <-held.Done():
	case <-ctx.Done():
		return
	}
	if !errors.Is(context.Cause(held), kith.ErrSessionEnded) {
		return // the process was killed, or its part in consensus has ended
	}

	bound := kith.MinElectionTimeout // the shortest grace of a session
	if how.Name == sim.AsLeader.Name && s.leaderBound > 0 && errors.Is(node.CheckReady(held), kith.ErrClosed) {
		bound = s.leaderBound
	}
	time.Sleep(time.Duration(share * float64(bound)))
}

// begin returns the share of its bound that the work needs to stop.
func (s *slowHolders) begin(how sim.Holding, node *kith.Node) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()

	if former := s.working[how.Name]; former != nil && !s.killed[former] && !s.killed[node] {
		s.t.Errorf("%v: a %s begins on %s while the one on %s still works", time.Now(), how.Name, node.Name(), former.Name())
	}
	s.working[how.Name] = node
	return s.chance.Float64()
}

func (s *slowHolders) finish(how sim.Holding, node *kith.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.working[how.Name] == node {
		delete(s.working, how.Name)
	}
}

// worker returns the node that works, or nil.
func (s *slowHolders) worker(how sim.Holding) *kith.Node {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.working[how.Name]
}

// nodeKilled notes that a process ends without Leave, and its work with it.
func (s *slowHolders) nodeKilled(node *kith.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.killed[node] = true
}
