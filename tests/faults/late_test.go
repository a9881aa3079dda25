package faults_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

const (
	// rampDelay is the scheduling delay of 128 computing goroutines for each processor. It costs
	// nothing if it grows over rampTime.
	rampDelay = 2600 * time.Millisecond
	rampTime  = 30 * time.Second
	// stepDelay is that of 48. It costs nothing if it begins at once.
	stepDelay = time.Second
)

// TestRandomLateNodes makes one, some or all nodes late, slowly or suddenly, while they hold locks,
// slots and shards. Three of four seeds check the promises to a busy program. The others add the
// faults of TestRandomFaults and long partitions, and check safety while sessions stretch and shrink.
// Both kinds count the harm when a node fails: under a lasting load, or just as it gets late.
func TestRandomLateNodes(t *testing.T) {
	forSeeds(t, (*faultsSeeds+1)/2, func(t *testing.T, seed uint64) {
		chance := rand.New(rand.NewPCG(seed, 4))
		size, opts := randomDefaultCluster(seed, chance)
		mixed := seed%4 == 0
		if mixed && chance.IntN(2) == 0 {
			opts.SnapshotBytes = 4 << 10 // less than is written in a few delays, so late nodes keep falling behind
		}

		kithtest.Virtual(t, size, opts, func(t *testing.T, c *kithtest.Cluster) {
			r := &lateRun{t: t, c: c, chance: chance, budget: newBudget(opts.Conditions), names: kithtest.Names(size)}
			r.budget.tally = slowOrTuned
			sim.AwaitReady(t, c)
			for _, observer := range sim.AddObservers(c, chance.IntN(3)) {
				r.names = append(r.names, observer.Name())
			}
			t.Logf("nodes: %v", r.names)

			defer r.startWorkers()()
			if mixed {
				r.checkFailureOfLateNode()
				r.checkSafety(seed)
			} else {
				r.checkPromises()
			}
		})
	})
}

// randomDefaultCluster chooses a cluster with default sessions, a fast network and fast disks.
func randomDefaultCluster(seed uint64, chance *rand.Rand) (size int, opts kithtest.Options) {
	size = []int{3, 3, sim.SizeWithSpare, 5}[chance.IntN(4)]
	insecure := chance.IntN(4) != 0
	opts = kithtest.Options{
		Seed:       seed,
		Conditions: memnet.Conditions{Delay: time.Millisecond, Jitter: 3 * time.Millisecond},
		Drift:      randomDrift(size, chance),
		Logger:     faultsLogger(),
		Configure: func(_ string, cfg *kith.Config) {
			cfg.ReplaceAfter = 20 * time.Second // so that a wrong verdict moves a vote
			if insecure {
				cfg.Key, cfg.Insecure = "", true
			}
		},
	}
	return size, opts
}

// lateRun is one seed of TestRandomLateNodes.
type lateRun struct {
	t      *testing.T
	c      *kithtest.Cluster
	chance *rand.Rand
	budget *budget
	names  []string
	shards *shardService
}

// startWorkers runs a faultless worker on each node, and waits for the balance. stop checks that no
// shard has had two owners.
func (r *lateRun) startWorkers() (stop func()) {
	const count = 12
	s := &shardService{t: r.t, c: r.c, count: count, release: &badRelease{maxShards: count, doomed: make([]atomic.Uint64, count)}, stopped: make(map[*kith.Node]bool)}
	r.shards = s

	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(r.t.Context())
	for _, name := range r.names {
		wg.Go(func() {
			for ; ctx.Err() == nil; sim.Pause(ctx) {
				if node := sim.RunningNode(r.c, name); node != nil {
					_ = s.set(node).Run(ctx, s.serveOn(node)) // it fails when the node stops
				}
			}
		})
	}
	s.awaitBalance(len(r.names), "first-")

	return func() {
		cancel()
		wg.Wait()
		if err := s.history.Check(); err != nil {
			r.t.Error(err)
		}
	}
}

// serveOn returns the function of a shard that only answers calls.
func (s *shardService) serveOn(node *kith.Node) func(context.Context, *shard.Shard) error {
	return func(ctx context.Context, owned *shard.Shard) error {
		owner := s.history.Own(owned.Index(), node.Name(), owned.Token(), func() bool { return ctx.Err() == nil && !s.isStopped(node) })
		owned.Handle(func(_ context.Context, m transport.Message) (transport.Message, error) {
			owner.Handle(m.Subject, shard.Of(m.Subject, s.count))
			return transport.Message{}, nil
		})
		<-owned.Draining()
		return nil
	}
}

// busyLoad is a program that keeps the processors of some nodes busy.
type busyLoad struct {
	nodes  []string
	delay  time.Duration // the highest scheduling delay
	ramp   time.Duration // until it is reached
	spread float64       // the part of the delay by which it varies
}

func (l busyLoad) String() string {
	return fmt.Sprintf("%v are late by %v after %v, with a spread of %v", l.nodes, l.delay, l.ramp, l.spread)
}

// isFree reports whether the load may cost no session.
func (l busyLoad) isFree() bool {
	return l.delay <= stepDelay || l.delay <= rampDelay && l.ramp >= rampTime
}

func (l busyLoad) hits(name string) bool { return slices.Contains(l.nodes, name) }

// handOvers returns how many moves of leadership the load calls for.
func (l busyLoad) handOvers(leader *kith.Node) int {
	if l.hits(leader.Name()) {
		return 1
	}
	return 0
}

// hitsMajority reports whether each majority of the voters has one that is late or stopped.
func (l busyLoad) hitsMajority(voters []string, stopped ...string) bool {
	punctual := slices.DeleteFunc(slices.Clone(voters), func(name string) bool { return l.hits(name) || slices.Contains(stopped, name) })
	return 2*len(punctual) <= len(voters)
}

// randomLoad chooses a load. It often hits the leader.
func (r *lateRun) randomLoad() busyLoad {
	l := []busyLoad{
		{delay: rampDelay, ramp: rampTime},
		{delay: rampDelay, ramp: rampTime},
		{delay: stepDelay},
		{delay: r.between(stepDelay/4, stepDelay)},
		{delay: r.between(stepDelay, 3*stepDelay)},
	}[r.chance.IntN(5)]
	l.spread = []float64{0, 0.2, 0.5}[r.chance.IntN(3)]

	all := len(r.names)
	count := []int{1, 2 + r.chance.IntN(all-2), all}[r.chance.IntN(3)]
	for _, i := range r.chance.Perm(all)[:count] {
		l.nodes = append(l.nodes, r.names[i])
	}
	if leader := r.leaderOrAny(); r.chance.IntN(3) == 0 && !l.hits(leader) {
		l.nodes[0] = leader
	}
	return l
}

func (r *lateRun) between(least, most time.Duration) time.Duration {
	return least + time.Duration(r.chance.Int64N(int64(most-least))).Truncate(time.Millisecond)
}

func (r *lateRun) leaderOrAny() string {
	for _, n := range r.c.Nodes() {
		if n.Status().Consensus.State == "leader" {
			return n.Name()
		}
	}
	return r.names[0]
}

// start applies a load until stop is called. Heal interrupts it only for a moment.
func (r *lateRun) start(l busyLoad) (stop func()) {
	r.t.Logf("%s: %v; leader: %s", time.Now().Format(time.StampMilli), l, r.leaderOrAny())
	chance := rand.New(rand.NewPCG(r.chance.Uint64(), 0))

	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(r.t.Context())
	wg.Go(func() {
		for began := time.Now(); wakeup.Sleep(ctx, 250*time.Millisecond); {
			reached := float64(l.delay)
			if passed := time.Since(began); passed < l.ramp {
				reached *= passed.Seconds() / l.ramp.Seconds()
			}
			for _, name := range l.nodes {
				r.c.SetSchedulingDelay(name, time.Duration(reached*(1-l.spread*chance.Float64())))
			}
		}
		for _, name := range l.nodes {
			r.c.SetSchedulingDelay(name, 0)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// checkSafety mixes loads with other faults, and checks the histories.
func (r *lateRun) checkSafety(seed uint64) {
	t, c, h := r.t, r.c, check.NewRecorder()
	running := func(name string) func() *kith.Node {
		return func() *kith.Node { return sim.RunningNode(c, name) }
	}

	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	work := check.Workload{Seed: seed, Clients: 4, Keys: 4, Prefix: "k", Mix: check.SingleKey(), Think: 2 * time.Second, Timeout: 30 * time.Second}
	wg.Go(func() {
		work.Run(ctx, h, func(i int) check.Client { return nodeClient{running(r.names[2*i%len(r.names)])} })
	})
	queuers := &queueClients{h: h, seed: seed, names: r.names, node: running, think: 10 * time.Second}
	wg.Go(func() { queuers.run(ctx, 1) })

	m := &nemesis{c: c, names: r.names, chance: r.chance, onRemove: queuers.nodeDrains, onStop: func(name string) {
		queuers.nodeStopped(name)
		r.shards.nodeStopped(name)
	}}
	r.mixFaults(m)
	healAll(t, c, r.names)
	stop()
	wg.Wait()

	r.shards.awaitBalance(len(r.names), "healed-")
	awaitEmptyQueues(t, c)
	acquireOnAllNodes(t, queuers, c)
	sim.CheckCluster(t, c)
	t.Log(h.History().Summary())
	check.Verify(t, seedCommand(t, seed), h)
}

// mixFaults cuts a node off while its session stretches, is long or shrinks, perhaps under a new
// leader. Random faults follow.
func (r *lateRun) mixFaults(m *nemesis) {
	stop := r.start(r.randomLoad())
	defer stop()
	time.Sleep(r.between(0, rampTime+10*time.Second))
	if r.chance.IntN(3) == 0 {
		stop()
		time.Sleep(r.between(0, 90*time.Second))
	}

	r.c.Partition([]string{m.randomNode()})
	if leader := r.leaderOrAny(); r.chance.IntN(2) == 0 {
		m.stop(leader, r.c.PowerOff)
		r.c.Restart(leader)
	}
	if r.chance.IntN(2) == 0 {
		stop() // so that the others take over as early as they may
	}
	time.Sleep(r.between(0, kith.DefaultLongestSessionTTL+20*time.Second))
	r.c.Heal()

	for range 4 {
		time.Sleep(r.between(0, 6*time.Second))
		m.injectFault()
	}
}
