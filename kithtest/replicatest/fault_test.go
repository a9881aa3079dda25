package replicatest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
)

var seeds = flag.Uint64("seeds", 1, "the number of seeds of TestLeadAndEachWithRandomFaults")

// leaderDuty is the name of the leader's calls among the keys.
const leaderDuty = "leader"

// monitor is a program with a preferred leader and a function for each key. It fails the test if two
// calls for one duty overlap, or if a token or a value goes back.
type monitor struct {
	t      *testing.T
	faulty atomic.Bool // some calls fail

	mu    sync.Mutex
	calls map[string]*call // the latest of each duty
}

type call struct {
	ctx, session context.Context
	node         string
	token        uint64
	value        int
	returned     bool
}

func targets(node *kith.Node) *kv.View[int] { return kv.Typed[int](node.KV(), "targets/", nil) }

func (m *monitor) run(_ context.Context, r *replica.Replica) error {
	node := r.Node()
	r.Lead(node.Group("alerts", group.ByPID(1), group.Preempt(2*time.Second)), 1, func(ctx context.Context) error {
		return m.work(ctx, node, leaderDuty, 0, group.MemberOf(ctx).Token())
	})
	replica.Each(r, "probes", targets(node), func(ctx context.Context, key string, value int) error {
		return m.work(ctx, node, key, value, shard.FromContext(ctx).Token())
	})
	return r.Wait()
}

func (m *monitor) work(ctx context.Context, node *kith.Node, duty string, value int, token uint64) error {
	session, err := node.Session(ctx)
	if err != nil || ctx.Err() != nil {
		return err
	}

	now := &call{ctx: ctx, session: session, node: node.Name(), token: token, value: value}
	m.mu.Lock()
	if last := m.calls[duty]; last != nil {
		overlaps := !last.returned && (last.ctx.Err() == nil || last.session.Err() == nil)
		if overlaps || token < last.token || value < last.value {
			m.t.Errorf("%s: the call %+v follows %+v", duty, *now, *last)
		}
	}
	m.calls[duty] = now
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		now.returned = true
	}()

	if m.faulty.Load() && (token+uint64(value))%4 == 0 {
		return errors.New("on purpose")
	}
	<-ctx.Done()
	time.Sleep(300 * time.Millisecond) // a successor that does not wait would overlap
	return nil
}

// running returns the value of each running call, and the node of the leader.
func (m *monitor) running() (values map[string]int, nodes map[string]bool, leader string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	values, nodes = make(map[string]int), make(map[string]bool)
	for duty, c := range m.calls {
		switch {
		case c.returned:
		case duty == leaderDuty:
			leader = c.node
		default:
			values[duty], nodes[c.node] = c.value, true
		}
	}
	return values, nodes, leader
}

func TestLeadAndEachWithRandomFaults(t *testing.T) {
	long.Test(t)
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &monitor{t: t, calls: make(map[string]*call)}
			m.faulty.Store(true)

			opts := quiet(replicatest.Options(t, replica.Config{}, m.run))
			opts.Seed, opts.Conditions = seed, memnet.Conditions{Delay: time.Millisecond, Jitter: 2 * time.Millisecond}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				injectFaults(t, c, rand.New(rand.NewPCG(seed, 0)))
				m.faulty.Store(false)

				c.Await("alpha leads, and the keys run on all nodes with their values", func() bool {
					stored := make(map[string]int)
					for item, err := range targets(c.Node("alpha")).All(t.Context()) {
						if err != nil {
							return false
						}
						stored[item.Key] = item.Value
					}
					values, nodes, leader := m.running()
					return leader == "alpha" && len(nodes) == 3 && maps.Equal(values, stored)
				})
			})
		})
	}
}

// injectFaults changes keys while one node after another fails. Values only grow.
func injectFaults(t *testing.T, c *kithtest.Cluster, random *rand.Rand) {
	value := 0
	change := func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		nodes := c.Nodes()
		node := nodes[random.IntN(len(nodes))]
		txn := kv.Txn().Then(targets(node).OpDelete(fmt.Sprint(random.IntN(50))))
		for range 10 {
			value++
			txn.Then(targets(node).OpSet(fmt.Sprint(random.IntN(50)), value))
		}

		// A write that commits late must not replace a later one.
		turn, _ := node.KV().Stale().Get(ctx, "turn")
		txn.If(kv.IfRevision(turn.Revision).Of("turn")).Then(kv.OpSet("turn", nil))
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
		node.KV().Commit(ctx, txn) // it may fail
		time.Sleep(time.Duration(random.IntN(4000)) * time.Millisecond)
	}

	restart := func(name string) { c.Restart(name) }
	faults := []struct{ begin, end func(name string) }{
		{c.Kill, restart},
		{c.Leave, restart},
		{c.PowerOff, restart},
		{c.Pause, c.Resume},
		{func(name string) { c.Partition([]string{name}) }, func(string) { c.Heal() }},
	}
	for _, i := range slices.Concat(random.Perm(len(faults)), random.Perm(len(faults))) {
		name := kithtest.Names(3)[random.IntN(3)]
		change()
		change()
		faults[i].begin(name)
		for range random.IntN(5) {
			change()
		}
		faults[i].end(name)
	}
}
