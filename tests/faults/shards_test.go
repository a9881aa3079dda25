package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// TestRandomFaultsWithShards runs workers and callers of shards under the faults of TestRandomFaults.
// The workers also stop and start, and their functions fail, panic and drain slowly. In half of the
// seeds some get a bad release, during the faults or after them, and the others must serve all
// shards, also with a tight quota. The other seeds have a bad shard or a shared fault, which must do
// no harm. The options are random. In the end all shards must serve and be balanced. Some fenced
// writes go over HTTP. In half of the seeds, two of the workers are handles of one client.
// During the faults each node also reads and writes a key, whose history must be linearizable.
func TestRandomFaultsWithShards(t *testing.T) {
	forSeeds(t, *faultsSeeds, randomShardFaults)
}

func randomShardFaults(t *testing.T, seed uint64) {
	chance := rand.New(rand.NewPCG(seed, 1))
	size, opts, b := randomCluster(t, seed, chance)

	kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		names := kithtest.Names(size)
		if seed%2 == 0 {
			for _, observer := range sim.AddObservers(c, 2) {
				names = append(names, observer.Name())
			}
		}
		sim.SlowSyncs(c, names, b.sync)

		faults, endFaults := context.WithTimeout(t.Context(), 25*time.Second)
		defer endFaults()
		s := &shardService{
			t:       t,
			c:       c,
			count:   []int{2, 7, 12}[chance.IntN(3)],
			faults:  faults,
			shared:  newSharedClient(c, seed, b),
			chance:  rand.New(rand.NewPCG(seed, 2)),
			stopped: make(map[*kith.Node]bool),
		}

		defects := rand.New(rand.NewPCG(seed, 3))
		s.release = newBadRelease(t.Context(), defects, names, s.count)
		released := defects.IntN(2) == 0 // it doubles the time of a seed
		s.options = randomShardOptions(defects, len(names), released)
		if released && defects.IntN(2) == 0 {
			s.release.deploy()
		}

		agents, stopAgents := sim.NewAgents(t, c, names)
		defer stopAgents()
		s.api = agents.Connect(0)
		defer s.api.Close()

		var wg, renewer sync.WaitGroup
		working, stopWorking := context.WithCancel(t.Context())
		renewing, stopRenewing := context.WithCancel(t.Context())
		defer renewer.Wait()
		defer stopRenewing()
		defer wg.Wait()
		defer stopWorking()

		handles := 0
		if seed%4 < 2 {
			handles = 2
			renewer.Go(func() { s.shared.renew(renewing, faults) })
		}
		for i, name := range names {
			wg.Go(func() { s.work(working, name, i >= len(names)-handles) })
			wg.Go(func() { s.call(name) })
		}

		keys := check.NewRecorder()
		work := check.Workload{
			Seed: seed, Clients: len(names), Keys: 1, Prefix: keyPrefix,
			Mix: check.Mix{Get: 3, Set: 1}, Think: 500 * time.Millisecond, Timeout: 2 * time.Second,
		}
		wg.Go(func() { runWorkload(faults, t, work, keys, c, names) })

		(&nemesis{c: c, names: names, chance: chance, onStop: s.nodeStopped}).run(faults)
		healAll(t, c, names)
		s.shared.end(t)
		if released {
			s.surviveBadRelease(defects.IntN(2) == 0 && opts.Conditions.Bandwidth == 0)
		}
		s.awaitBalance(len(names), "healed-")
		if !released {
			s.containBadShards(defects, names, handles == 0)
			s.awaitBalance(len(names), "contained-")
		}
		forgetFaults(t, c, b)
		checkHalfFailure(t, c, b, chance)
		s.awaitBalance(len(names), "last-")

		stopWorking()
		wg.Wait()
		c.Await("the set to be gone", func() bool {
			sets, err := c.Nodes()[0].ShardSets()
			return err == nil && len(sets) == 0
		})

		s.checkJournals()
		t.Log(s.history.Summary())
		if err := s.history.Check(); err != nil {
			t.Error(err)
		}
		check.Verify(t, seedCommand(t, seed), keys)
	})
}

// shardService has a worker and a caller on each node.
type shardService struct {
	t       *testing.T
	c       *kithtest.Cluster
	count   int
	faults  context.Context // workers and functions misbehave until it ends
	shared  *sharedClient
	api     *client.Client
	release *badRelease
	options []shard.Option
	poison  atomic.Pointer[poison]
	history check.Shards
	journal journalModel

	mu      sync.Mutex // guards the fields below
	chance  *rand.Rand
	stopped map[*kith.Node]bool // processes that have ended
}

func (s *shardService) random(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.chance.IntN(n)
}

// randomTime returns up to so many milliseconds.
func (s *shardService) randomTime(milliseconds int) time.Duration {
	return time.Duration(1+s.random(milliseconds)) * time.Millisecond
}

// nodeStopped records that a process ends. In a test its goroutines continue for a moment.
func (s *shardService) nodeStopped(name string) {
	node := sim.RunningNode(s.c, name)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped[node] = true
}

func (s *shardService) isStopped(node *kith.Node) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.stopped[node]
}

func (s *shardService) set(o sim.Owner) *shard.Set {
	return o.Shards("random", s.count, append(slices.Clip(s.options), shard.MaxShards(s.release.maxShards))...)
}

// work runs one worker after another on a node, until ctx ends. With asClient, each is a new handle
// of the shared client.
func (s *shardService) work(ctx context.Context, name string, asClient bool) {
	for ; ctx.Err() == nil; sim.Pause(ctx) {
		node := sim.RunningNode(s.c, name)
		if node == nil {
			continue
		}

		running, stop := context.WithCancel(ctx)
		timer := time.AfterFunc(s.randomTime(30_000), func() {
			if s.faults.Err() == nil {
				stop()
			}
		})

		detach := context.AfterFunc(s.release.restarts(name), stop)

		handle, set := s.shared.handle(node), s.set(node)
		if asClient {
			set = s.set(handle)
		}

		var counter shardCounter
		err := set.Run(running, func(ctx context.Context, owned *shard.Shard) error {
			counter.add(ctx, s)
			return s.own(ctx, node, owned)
		})
		if errors.Is(err, shard.ErrStuck) || errors.Is(err, shard.ErrCount) {
			s.t.Errorf("%s: %v", name, err)
		}
		handle.Close()
		detach()
		timer.Stop()
		stop()
	}
}

// own is the function of a shard.
func (s *shardService) own(ctx context.Context, node *kith.Node, owned *shard.Shard) error {
	owner := s.history.Own(owned.Index(), node.Name(), owned.Token(), func() bool { return ctx.Err() == nil && !s.isStopped(node) })

	if err := s.misbehave(ctx, node.Name(), owned); err != nil {
		return err
	}

	if err := s.poison.Load().load(ctx, node, owned.Index()); err != nil {
		return err
	}

	defer s.useJournal(ctx, owned)()

	// It ignores the end of ctx, as a paused process does.
	write := func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()

		accepted := owner.Write()
		if revision, err := s.write(ctx, node, owned); err == nil {
			accepted(uint64(revision))
		}
	}

	owned.Handle(func(ctx context.Context, r transport.Message) (transport.Message, error) {
		owner.Handle(r.Subject, shard.Of(r.Subject, s.count))
		wakeup.Sleep(ctx, s.randomTime(300))
		return transport.Message{}, nil
	})
	write()

	if s.faults.Err() == nil && s.random(8) == 0 {
		wakeup.Sleep(ctx, s.randomTime(1000))
		if s.random(2) == 0 {
			panic("on purpose")
		}
		return errors.New("on purpose")
	}

	<-owned.Draining()
	if s.random(8) == 0 { // perhaps longer than the drain timeout
		wakeup.Sleep(ctx, s.randomTime(3000))
	}
	if ctx.Err() != nil {
		time.Sleep(s.randomTime(900))
	}
	write()
	return nil
}

// write makes a fenced write, in one of four cases over HTTP.
func (s *shardService) write(ctx context.Context, node *kith.Node, owned *shard.Shard) (kv.Revision, error) {
	key := fmt.Sprint("shard/", owned.Index())
	if s.random(4) == 0 {
		return s.api.IfHeld(owned).Set(ctx, key, nil, client.WriteOptions{})
	}
	return node.KV().Set(ctx, key, nil, kv.IfHeld(owned))
}

// call calls shards from a node while there are faults. Each call has a key of its own.
func (s *shardService) call(name string) {
	for i := 0; s.faults.Err() == nil; i++ {
		if node := sim.RunningNode(s.c, name); node != nil {
			key := fmt.Sprint(name, "-", i)
			ctx, cancel := context.WithTimeout(context.Background(), s.randomTime(3000))
			_, err := s.set(node).Call(ctx, key, nil)
			cancel()
			s.history.Return(key, err)
		}
		time.Sleep(s.randomTime(50))
	}
}

// awaitBalance waits until all shards are balanced, have a successor, and answer calls, whose keys
// begin with prefix.
func (s *shardService) awaitBalance(workers int, prefix string) {
	s.t.Helper()
	s.awaitSlowBalance(workers, prefix, 0)
}

// awaitSlowBalance is awaitBalance where each move takes some time. A small set has one at a time.
func (s *shardService) awaitSlowBalance(workers int, prefix string, move time.Duration) {
	s.t.Helper()
	limit := 3*time.Minute + time.Duration(s.count)*move

	unbalanced := func(w shard.Worker) bool { return w.Owned < s.count/workers || w.Owned > (s.count+workers-1)/workers }
	unsettled := func(i shard.Info) bool {
		recovers := i.Failed > 0 && i.Age < 6*time.Second // a plan that moves it may be on its way
		return i.Owner != i.Planned || i.Successor == "" || recovers || i.Token == s.release.doomed[i.Index].Load()
	}

	set := s.set(s.c.Nodes()[0])
	for deadline := time.Now().Add(limit); ; time.Sleep(200 * time.Millisecond) {
		status, err := set.Status()
		if len(status.Workers) == workers && !slices.ContainsFunc(status.Workers, unbalanced) && !slices.ContainsFunc(status.Shards, unsettled) {
			break
		}

		var suspicion time.Duration // a suspect has no successor, until it has outlasted its former runs
		if slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return i.Suspect && i.Owner != "" }) {
			suspicion = 15 * time.Minute
		}
		if time.Since(deadline) > suspicion {
			s.t.Fatalf("no balance %v after the faults: %+v, error %v", limit, status, err)
		}
	}

	s.callEachShard(set, prefix)
}

// callEachShard fails the test unless each shard answers a call. The keys begin with prefix.
func (s *shardService) callEachShard(set *shard.Set, prefix string) {
	var wg sync.WaitGroup
	for i, called := 0, make(map[int]bool); len(called) < s.count; i++ {
		key := fmt.Sprint(prefix, i)
		if called[set.Of(key)] {
			continue
		}

		called[set.Of(key)] = true
		wg.Go(func() {
			_, err := set.Call(sim.WithTimeout(s.t, time.Minute), key, nil)
			s.history.Return(key, err)
			if err != nil {
				s.t.Errorf("after the faults: %v", err)
			}
		})
	}
	wg.Wait()
}
