package operations_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/service"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// busyDelay is the scheduling delay of about 128 computing goroutines on one processor.
const busyDelay = 3 * time.Second

// awaitLateWrite waits until a node is ready and has written a key.
func awaitLateWrite(t *testing.T, n *kith.Node) {
	t.Helper()
	ctx := sim.WithTimeout(t, 200*busyDelay)
	if err := n.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := n.KV().Set(ctx, n.Name(), nil); err != nil {
		t.Fatal(err)
	}
}

func TestLateNodesMeet(t *testing.T) {
	long.Costly(t)
	const joiner = "a new peer"
	for _, tt := range []struct {
		starts string
		busy   []string
	}{
		{"charlie", []string{"alpha", "bravo"}},
		{"charlie", []string{"charlie"}},
		{"observer", []string{"alpha", "bravo"}},
		{"observer", []string{"observer"}},
		{joiner, []string{"alpha", "bravo"}},
	} {
		t.Run(fmt.Sprint(tt.starts, " with late ", tt.busy), func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				c.AddObserver("observer")
				c.Leave("observer")
				c.Kill("charlie")
				growDelay(c, tt.busy, busyDelay, 30)

				var n *kith.Node
				if tt.starts == joiner {
					n = sim.NewNewcomer(t, c, 1).Start(t)
				} else {
					n = c.Restart(tt.starts)
				}
				awaitLateWrite(t, n)
				c.AwaitSeen(n.Name(), membership.StatusAlive)
			})
		})
	}
}

func TestLateNodesFormCluster(t *testing.T) {
	long.Test(t)
	names := kithtest.Names(3)
	kithtest.Virtual(t, 3, kithtest.Options{Absent: names}, func(t *testing.T, c *kithtest.Cluster) {
		for _, name := range names {
			c.SetSchedulingDelay(name, busyDelay)
			c.Restart(name)
		}
		awaitLateWrite(t, c.Node("alpha"))
	})
}

// lateShards is a set on all nodes whose loads read a key.
type lateShards struct {
	set            *shard.Set
	running, stops atomic.Int64
}

const lateShardCount = 12

func runLateShards(t *testing.T, c *kithtest.Cluster) *lateShards {
	s := new(lateShards)
	var workers sync.WaitGroup
	t.Cleanup(workers.Wait)
	for _, n := range slices.Backward(c.Nodes()) {
		set := n.Shards("work", lateShardCount, shard.MinWorkers(3), shard.LoadTimeout(time.Second))
		s.set = set
		workers.Go(func() {
			_ = set.Run(t.Context(), func(ctx context.Context, own *shard.Shard) error {
				defer s.stops.Add(1)
				_, _ = n.KV().Get(ctx, "absent")
				own.Handle(func(_ context.Context, m transport.Message) (transport.Message, error) { return m, nil })

				s.running.Add(1)
				defer s.running.Add(-1)
				<-own.Draining()
				return nil
			})
		})
	}
	return s
}

func (s *lateShards) allRun() bool { return s.running.Load() == lateShardCount }

// checkFor fails the test if a worker or shard is blamed within d, or if not all shards run then.
func (s *lateShards) checkFor(t *testing.T, d time.Duration) {
	t.Helper()
	for range d / time.Second {
		time.Sleep(time.Second)
		status, _ := s.set.Status() // it may have no workers
		if slices.ContainsFunc(status.Workers, func(w shard.Worker) bool { return w.Failing || w.Unreachable }) ||
			slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return i.Suspect || i.Failed > 0 || i.Quarantine != "" }) {
			t.Fatalf("status: %+v", status)
		}
	}
	if !s.allRun() {
		t.Errorf("%d shards run", s.running.Load())
	}
}

// Lateness moves no shard, except through probation. A worker that sees the set's first plan before
// its join returns assumes that the set is already running (shard.localMember.run). It then loads
// one shard first, while others start the rest of its share and hand it over.
func TestLateWorkersStartShardsOnce(t *testing.T) {
	long.Costly(t)
	for _, nodes := range []int{1, 3} {
		kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			growDelay(c, kithtest.Names(nodes), busyDelay, 30)

			s := runLateShards(t, c)
			s.checkFor(t, 3*time.Minute)

			const share = lateShardCount / 3
			onProbation := min(nodes, 2) // each late worker, except the one that makes the first plan
			if stops, most := s.stops.Load(), int64(onProbation*(share-1)); stops > most {
				t.Errorf("with %d late nodes, %d shards have stopped, want at most %d", nodes, stops, most)
			}
		})
	}
}

// A step of this size can cost each node its session.
func TestLateWorkersResume(t *testing.T) {
	long.Costly(t)
	for _, nodes := range []int{1, 3} {
		kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
			s := runLateShards(t, c)
			c.Await("all shards run", s.allRun)

			growDelay(c, kithtest.Names(nodes), busyDelay, 1)
			s.checkFor(t, 5*time.Minute)
		})
	}
}

func TestLateNodeLeavesInOrder(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		s := runLateShards(t, c)
		c.Await("all shards run", s.allRun)
		defer forbidFailures(t, c)()
		growDelay(c, kithtest.Names(3), busyDelay, 30)

		c.Leave("charlie")
		s.checkFor(t, time.Minute)
		c.AwaitSeen("charlie", membership.StatusLeft)
		if stops := s.stops.Load(); stops != lateShardCount/3 {
			t.Errorf("%d shards have stopped", stops)
		}
	})
}

func TestLateNodeUpdatesService(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		services := c.Node("bravo").Services()
		r := sim.NoError(services.Register(t.Context(), "web", service.Config{Address: "10.0.0.2:80"}))
		growDelay(c, kithtest.Names(3), busyDelay, 30)

		for view, err := range services.Watch(sim.WithTimeout(t, time.Minute), "web") {
			if err == nil && view.Stale {
				t.Error("the view is stale")
			}
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestHTTPSubscriberWaitsForLatePublisher(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		agents, stop := sim.NewAgents(t, c, kithtest.Names(3))
		defer stop()
		api := agents.Connect(0)
		defer api.Close()
		becomeBusy(t, c, 2*busyDelay, "alpha")

		for p, err := range api.Subscribe(sim.WithTimeout(t, time.Minute), "news") {
			if sim.Must(t, err); p.Topic == "news" {
				return
			}
			sim.NoError(c.Node("alpha").Publish(t.Context(), "news", nil)) // the subscription is ready
		}
		t.Error("the publication was lost")
	})
}
