package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

const drainShards = 6

// TestRandomDrains drains nodes, and makes their checks fail and flap, among restarts and partitions.
// No position or shard may have two holders. After each step all work must run, whichever nodes
// drain. In the end everything must come to rest, on the fit nodes if there are any.
func TestRandomDrains(t *testing.T) {
	forSeeds(t, max(*faultsSeeds/2, 1), func(t *testing.T, seed uint64) {
		chance := rand.New(rand.NewPCG(seed, 0))
		names := kithtest.Names(3 + chance.IntN(3))
		w := &drainWork{t: t, leaders: 1 + chance.IntN(3), byPID: chance.IntN(2) == 0, running: make(map[*drainPiece]bool)}

		opts := kithtest.Options{Seed: seed, Logger: faultsLogger(), Run: w.program}
		opts.Conditions.Delay = time.Duration(1+chance.IntN(10)) * time.Millisecond
		kithtest.Virtual(t, len(names), opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			for range 12 {
				w.step(t, c, chance, names)
				c.Await("all work to run", func() bool { return len(w.nodes("leader")) == w.leaders && len(w.nodes("shard")) == drainShards })
			}

			w.sick.Clear()
			c.Await("the checks to recover", func() bool {
				time.Sleep(10 * time.Second)
				return !slices.ContainsFunc(c.Node("alpha").Status().Drains, func(d kith.Drain) bool { return len(d.Checks) > 0 })
			})
			w.wantRest(t, c, names)
		})
	})
}

// drainWork is a group and a set of shards on all nodes.
type drainWork struct {
	t       *testing.T
	leaders int
	byPID   bool
	sick    sync.Map // the nodes whose check fails

	mu      sync.Mutex // guards the fields below
	running map[*drainPiece]bool
	starts  int
}

// drainPiece is a leader, or the owner of a shard.
type drainPiece struct {
	ctx        context.Context
	kind, node string
	index      int
}

func (w *drainWork) program(ctx context.Context, _ *kithtest.Cluster, node *kith.Node) error {
	node.RequireForWork("database", func() error {
		if _, sick := w.sick.Load(node.Name()); sick {
			return errors.New("it does not answer")
		}
		return nil
	})

	var options []group.Option
	if w.byPID {
		options = []group.Option{group.ByPID(w.leaders), group.Preempt(time.Second)}
	}

	var working sync.WaitGroup
	defer working.Wait()
	working.Go(func() {
		_ = node.Group("db", options...).Lead(node.Context(), w.leaders, func(ctx context.Context) error { // ends with the node
			return w.run(&drainPiece{ctx, "leader", node.Name(), 0}, w.leaders)
		})
	})
	working.Go(func() {
		_ = node.Shards("set", drainShards).Run(node.Context(), func(ctx context.Context, s *shard.Shard) error { // ends with the node
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() { <-s.Draining(); cancel() }()
			return w.run(&drainPiece{ctx, "shard", node.Name(), s.Index()}, 1)
		})
	})

	<-ctx.Done()
	_ = node.Leave(context.Background()) // the node may have ended
	return nil
}

// run runs a piece until its context ends. At most limit pieces like it may run.
func (w *drainWork) run(p *drainPiece, limit int) error {
	w.mu.Lock()
	alike := 0
	for other := range w.running {
		if other.kind == p.kind && other.index == p.index && other.ctx.Err() == nil {
			alike++
		}
	}
	if alike >= limit && p.ctx.Err() == nil {
		w.t.Errorf("%v: %s %d begins on %s while %d run", time.Now(), p.kind, p.index, p.node, alike)
	}
	w.running[p] = true
	w.starts++
	w.mu.Unlock()

	<-p.ctx.Done()

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.running, p)
	return nil
}

// nodes returns the node of each running piece of a kind.
func (w *drainWork) nodes(kind string) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for p := range w.running {
		if p.kind == kind {
			names = append(names, p.node)
		}
	}
	return names
}

// step injects one fault.
func (w *drainWork) step(t *testing.T, c *kithtest.Cluster, chance *rand.Rand, names []string) {
	name, through := names[chance.IntN(len(names))], c.Node(names[chance.IntN(len(names))])
	pause := func(most time.Duration) { time.Sleep(time.Duration(chance.Int64N(int64(most)))) }

	var err error
	switch chance.IntN(9) {
	case 0, 1:
		err = through.Drain(t.Context(), name)
	case 2:
		err = through.Undrain(t.Context(), name)
	case 3:
		w.sick.Store(name, true)
	case 4:
		w.sick.Delete(name)
	case 5:
		for range 3 {
			w.sick.Store(name, true)
			pause(10 * time.Second)
			w.sick.Delete(name)
			pause(40 * time.Second)
		}
	case 6, 7:
		[]func(string){c.Leave, c.Kill}[chance.IntN(2)](name)
		pause(10 * time.Second)
		c.Restart(name)
	case 8:
		c.Partition([]string{name}, slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name }))
		pause(30 * time.Second)
		c.Heal()
	}
	if err != nil {
		t.Errorf("changing the drain of %s: %v", name, err)
	}

	sim.AwaitReady(t, c)
	pause(8 * time.Second)
}

// wantRest waits until nothing has started for two minutes, and checks where the work runs.
func (w *drainWork) wantRest(t *testing.T, c *kithtest.Cluster, names []string) {
	starts := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.starts
	}
	for round, before := 0, -1; before != starts(); round++ {
		if before = starts(); round > 10 {
			t.Fatal("the work does not come to rest")
		}
		time.Sleep(2 * time.Minute)
	}

	drains := c.Node("alpha").Status().Drains
	drained := func(name string) bool {
		return slices.ContainsFunc(drains, func(d kith.Drain) bool { return d.Node == name })
	}
	fit := len(names) - len(drains)
	leaders, owners := w.nodes("leader"), w.nodes("shard")
	primary, err := c.Node("alpha").Group("db").Leader(t.Context())
	state := fmt.Sprintf("drains %+v, primary %s (%v), leaders %v, owners %v", drains, primary.Node, err, leaders, owners)

	switch {
	case len(leaders) != w.leaders || len(owners) != drainShards:
		t.Errorf("not all work runs: %s", state)
	case slices.ContainsFunc(drains, func(d kith.Drain) bool { return !d.Confirmed() || len(d.Work) > 0 }):
		t.Errorf("a drain does not finish: %s", state)
	case len(slices.DeleteFunc(leaders, drained)) != min(fit, w.leaders), fit > 0 && (drained(primary.Node) || slices.ContainsFunc(owners, drained)):
		t.Errorf("a drained node works in place of a fit one: %s", state)
	}
}
