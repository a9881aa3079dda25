package main

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/bench/harness"
)

// The names of the figures of shards with state.
const (
	takeoverName = "takeover with state"
	appendsName  = "appends"
	spreadName   = "appends on many shards"
	requestsName = "appends with results and request IDs"
)

const (
	// stateItems is the number of items in the state of a shard, whose JSON then has 10 KiB.
	stateItems = 80
	// fillEvents is the number of events that build it. A journal then has a snapshot, and half as
	// many events after it as it can have.
	fillEvents = 96
)

// shardState is the state of a shard, by the ID of the item.
type shardState map[string]item

// item is a part of the state, and the event that replaces it.
type item struct {
	ID      string
	Version int
	Text    string
}

func (s *shardState) put(i item) { (*s)[i.ID] = i }

// swap is put with a result: the version that the item had.
func (s *shardState) swap(i item) (former int) {
	former = (*s)[i.ID].Version
	s.put(i)
	return former
}

// nthItem returns the n-th event of a shard.
func nthItem(n int) item {
	const text = "a shard has one owner at a time, and its state follows it from owner to owner."
	return item{ID: fmt.Sprintf("item-%02d", n%stateItems), Version: n, Text: text}
}

// stateful is a system whose shards can have state.
type stateful interface {
	// fill stores the state of each shard that the worker owns.
	fill(ctx context.Context) error
	// complete returns the number of shards that the worker serves with all items.
	complete() int
}

// fillJob gives the worker's shards their state.
type fillJob struct{}

func (*fillJob) Run(ctx context.Context, w *worker) (any, error) {
	return nil, w.system.(stateful).fill(ctx)
}

// completeJob returns the number of shards that the worker serves with their state.
type completeJob struct{}

func (*completeJob) Run(_ context.Context, w *worker) (any, error) {
	return w.system.(stateful).complete(), nil
}

// state measures shards with state.
func (b *bench) state(sys *harness.System) error {
	var steps []step
	if b.selected(takeoverName) {
		for n := range b.Kills {
			steps = append(steps, func(sys *harness.System, c *cluster) error { return b.takeover(sys, c, n) })
		}
	}
	if sys.IsKith() && (b.selected(appendsName) || b.selected(spreadName) || b.selected(requestsName)) {
		steps = append(steps, b.appendRates)
	}
	return b.withState(sys, steps...)
}

// withState runs the steps, if there are any, in a cluster whose shards have their state.
func (b *bench) withState(sys *harness.System, steps ...step) error {
	if len(steps) == 0 {
		return nil
	}

	fill := func(sys *harness.System, c *cluster) error {
		harness.Progress("%s: storing the state", sys.Name)
		return each(c.working, func(w int) error { return c.call(w, "fill", fillJob{}, nil) })
	}
	return b.withSome(sys, allWorkers, workJob{State: true}, append([]step{fill}, steps...)...)
}

// takeover kills the n-th victim, checks that the others have loaded its state, and starts it again.
func (b *bench) takeover(sys *harness.System, c *cluster, n int) error {
	victim, took, err := b.killOwner(sys, c, takeoverName, n)
	if err != nil {
		return err
	}

	var complete [workers]int
	if err := each(c.working, func(w int) error { return c.call(w, "complete", completeJob{}, &complete[w]) }); err != nil {
		return err
	}
	missing := b.shards
	for _, n := range complete {
		missing -= n
	}
	if missing != 0 {
		return fmt.Errorf("%s: %d shards lack their state", sys.Name, missing)
	}

	b.addMetric(takeoverName, "ms", sys, harness.Milliseconds(took))
	if err := c.restart(victim); err != nil {
		return err
	}
	return c.settle()
}
