package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// kithState is a shard with its journal.
type kithState struct {
	shard   *shard.Shard
	journal *shard.Journal[shardState, item]
}

func (w *kithWorker) owned() (all []kithState) {
	for _, s := range w.states.Range {
		all = append(all, s.(kithState))
	}
	return all
}

func (w *kithWorker) fill(ctx context.Context) error {
	owned := w.owned()
	return harness.Parallel(len(owned), len(owned), func(_, i int) (err error) {
		for n := 0; n < fillEvents && err == nil; n++ {
			err = owned[i].journal.Append(ctx, nthItem(n))
		}
		return err
	})
}

func (w *kithWorker) complete() (n int) {
	for _, s := range w.owned() {
		s.journal.Read(func(state *shardState) {
			if len(*state) == stateItems {
				n++
			}
		})
	}
	return n
}

// appendJob measures appends, or fenced puts of the same events.
type appendJob struct {
	Loop     harness.Loop
	Spread   bool // the callers use different shards, as far as the worker has them
	Puts     bool
	SameKeys bool // the puts write the keys that a journal would, not one key for each caller
	Requests bool // each event has a request ID and a result
}

// ProfileName implements harness.Profiled.
func (j *appendJob) ProfileName() string {
	return fmt.Sprintf("append-spread=%t-puts=%t-same-keys=%t-requests=%t", j.Spread, j.Puts, j.SameKeys, j.Requests)
}

func (j *appendJob) Run(ctx context.Context, worker *worker) (any, error) {
	w := worker.system.(*kithWorker)
	if j.Requests {
		return j.runRequests(ctx, w)
	}

	owned := w.owned()
	if len(owned) == 0 {
		return nil, errors.New("the worker has no shard")
	}
	if !j.Spread {
		owned = owned[:1]
	}

	return j.Loop.Run(ctx, func(caller int) func(context.Context) error {
		s, key, event := owned[caller%len(owned)], "puts/"+strconv.Itoa(caller), nthItem(caller)
		journal := journalKeys{store: w.node.KV(), shard: s.shard, prefix: fmt.Sprintf("puts/journals/bench/1024/%d/", caller)}
		return func(ctx context.Context) error {
			event.Version++
			if !j.Puts {
				return s.journal.Append(ctx, event)
			}

			value, err := json.Marshal(event)
			if err != nil {
				return err
			}
			if j.SameKeys {
				return journal.put(ctx, value)
			}
			_, err = w.node.KV().Set(ctx, key, value, kv.IfHeld(s.shard))
			return err
		}
	})
}

// runRequests measures a machine, in a set of its own that keeps its IDs from round to round.
func (j *appendJob) runRequests(ctx context.Context, w *kithWorker) (sample *harness.Sample, err error) {
	working, stop := context.WithCancel(ctx)
	defer stop()

	ended := w.node.Shards("requests", 1).Run(working, func(ctx context.Context, s *shard.Shard) error {
		defer stop()
		sample, err = j.measureMachine(ctx, s)
		return nil
	})
	return sample, errors.Join(err, ended)
}

func (j *appendJob) measureMachine(ctx context.Context, s *shard.Shard) (*harness.Sample, error) {
	m, err := shard.OpenMachine(ctx, s, (*shardState).swap)
	if err == nil {
		err = m.Serve(nil)
	}
	for n := 0; n < stateItems && err == nil; n++ {
		_, err = m.Do(ctx, nthItem(n))
	}
	if err != nil {
		return nil, err
	}

	return j.Loop.Run(ctx, func(caller int) func(context.Context) error {
		event := nthItem(caller)
		return func(ctx context.Context) error {
			event.Version++
			_, err := m.Do(ctx, event, shard.RequestID(rand.Text()))
			return err
		}
	})
}
