package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/shard"
)

// The names of the figures for states of several sizes.
const (
	costName  = "CPU per event"
	readsName = "reads beside writes"
)

// itemBytes is about what an item takes in the JSON of a state.
const itemBytes = 128

// eventCosts measures the selected figures on three nodes. They take long, so without -only it measures
// none, except one size with -quick.
func (b *bench) eventCosts(sys *harness.System) error {
	sizes := []int{1, 10, 100, 1000, 5000}
	switch {
	case b.Quick:
		sizes = []int{10}
	case b.Only == nil:
		return nil
	}

	var jobs []costJob
	for _, size := range sizes {
		for _, kind := range []string{"map", "struct"} {
			for _, callers := range []int{1, appendCallers} {
				jobs = append(jobs, costJob{Kind: kind, KB: size, Loop: harness.Loop{Callers: callers}})
			}
		}
		if size == 10 || size == 1000 {
			jobs = append(jobs, costJob{Kind: "map", KB: size, Reads: true, Loop: harness.Loop{Callers: 8}})
		}
	}
	if jobs = slices.DeleteFunc(jobs, func(j costJob) bool { return !b.selected(j.name()) }); len(jobs) == 0 {
		return nil
	}

	systems := []*harness.System{sys}
	if b.against != "" {
		systems = append(systems, &harness.System{Name: harness.Baseline})
	}
	clusters := make(map[*harness.System]*cluster)
	for _, s := range systems {
		c, err := b.startWorkers(s.Name, 0, harness.ClusterSize)
		defer c.close()
		if err != nil {
			return err
		}
		clusters[s] = c
	}

	for round := range b.Rounds {
		harness.Progress("%s, round %d of %d", costName, round+1, b.Rounds)
		for _, job := range jobs {
			for _, s := range harness.InTurns(round, systems) {
				if err := b.measureCost(s, clusters[s], job); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (b *bench) measureCost(sys *harness.System, c *cluster, job costJob) error {
	follower, err := c.victim(0)
	if err != nil {
		return err
	}

	job.Loop.Warmup, job.Loop.Window, job.Loop.PIDs = b.Warmup, b.Window, c.pids()
	sample := new(harness.Sample)
	if err := c.call(follower, "cost", job, sample); err != nil {
		return err
	}

	switch {
	case job.Reads:
		b.report.Add(harness.Case{System: sys, Op: job.name(), Callers: job.Loop.Callers}, sample)
	case sample.Done() > 0:
		b.addMetric(fmt.Sprintf("%s c=%d", job.name(), job.Loop.Callers), "µs", sys, float64(sample.CPU.Microseconds())/float64(sample.Done()))
	}
	return nil
}

// costJob measures events that replace a random item of one shard, or reads beside such events.
type costJob struct {
	Loop  harness.Loop
	Kind  string // of the state: "map" or "struct"
	KB    int    // of the state
	Reads bool
}

func (j costJob) name() string {
	if j.Reads {
		return fmt.Sprintf("%s, %s of %d KB", readsName, j.Kind, j.KB)
	}
	return fmt.Sprintf("%s, %s of %d KB", costName, j.Kind, j.KB)
}

// ProfileName implements harness.Profiled.
func (j *costJob) ProfileName() string {
	return fmt.Sprintf("cost-%s-%dKB-c=%d-reads=%t", j.Kind, j.KB, j.Loop.Callers, j.Reads)
}

// edit is the event of a costJob. It replaces one item, or with Fill creates the state.
type edit struct {
	Fill  int `json:",omitzero"`
	Index int
	Item  item
}

func numberedItem(index, version int) item {
	i := nthItem(version)
	i.ID = fmt.Sprintf("i-%05d", index)
	return i
}

func (s *shardState) edit(e edit) int {
	for n := range e.Fill {
		s.put(numberedItem(n, 0))
	}
	return s.swap(e.Item)
}

// listState is a state that each event changes in two places.
type listState struct {
	Edits int
	Items []item
}

func (s *listState) edit(e edit) int {
	for n := range e.Fill {
		s.Items = append(s.Items, numberedItem(n, 0))
	}
	s.Items[e.Index] = e.Item
	s.Edits++
	return s.Edits
}

func (j *costJob) Run(ctx context.Context, worker *worker) (any, error) {
	set := worker.system.(*kithWorker).node.Shards("cost", 1)
	if j.Kind == "map" {
		return runCost(ctx, j, set, (*shardState).edit)
	}
	return runCost(ctx, j, set, (*listState).edit)
}

// runCost lets one owner create the state, and measures the next. So every release begins with a snapshot.
func runCost[State any](ctx context.Context, j *costJob, set *shard.Set, apply func(*State, edit) int) (sample *harness.Sample, err error) {
	own := func(use func(context.Context, *shard.Machine[State, edit, int]) error) (err error) {
		working, stop := context.WithCancel(ctx)
		defer stop()

		ended := set.Run(working, func(ctx context.Context, s *shard.Shard) error {
			defer stop()
			var m *shard.Machine[State, edit, int]
			if m, err = shard.OpenMachine(ctx, s, apply); err == nil {
				err = errors.Join(shard.HandleRead(m, "nothing", func(*State, int) int { return 0 }), m.Serve(nil), use(ctx, m))
			}
			return nil
		})
		return errors.Join(err, ended)
	}

	items := j.KB * 1000 / itemBytes
	err = own(func(ctx context.Context, m *shard.Machine[State, edit, int]) error {
		_, err := m.Do(ctx, edit{Fill: items, Item: numberedItem(0, 0)})
		return err
	})
	if err != nil {
		return nil, err
	}

	err = own(func(ctx context.Context, m *shard.Machine[State, edit, int]) (err error) {
		sample, err = j.measure(ctx, set, func(ctx context.Context) error {
			index := rand.IntN(items)
			_, err := m.Do(ctx, edit{Index: index, Item: numberedItem(index, rand.IntN(1000))})
			return err
		})
		return err
	})
	return sample, errors.Join(err, set.DeleteJournals(ctx))
}

func (j *costJob) measure(ctx context.Context, set *shard.Set, write func(context.Context) error) (*harness.Sample, error) {
	const firstWrites = 10 // which an owner checks more thoroughly
	for range firstWrites {
		if err := write(ctx); err != nil {
			return nil, err
		}
	}
	if !j.Reads {
		return j.Loop.Run(ctx, func(int) func(context.Context) error { return write })
	}

	var writer sync.WaitGroup
	defer writer.Wait()
	writing, stop := context.WithCancel(ctx)
	defer stop()
	writer.Go(func() {
		for write(writing) == nil {
		}
	})

	return j.Loop.Run(ctx, func(int) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := shard.Read[int](ctx, set, "", "nothing", 0)
			return err
		}
	})
}
