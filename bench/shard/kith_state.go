package main

import (
	"context"
	"encoding/json"
	"errors"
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
	Loop   harness.Loop
	Spread bool // the callers use different shards, as far as the worker has them
	Puts   bool
}

func (j *appendJob) Run(ctx context.Context, worker *worker) (any, error) {
	w := worker.system.(*kithWorker)
	owned := w.owned()
	if len(owned) == 0 {
		return nil, errors.New("the worker has no shard")
	}
	if !j.Spread {
		owned = owned[:1]
	}

	return j.Loop.Run(ctx, func(caller int) func(context.Context) error {
		s, key, event := owned[caller%len(owned)], "puts/"+strconv.Itoa(caller), nthItem(caller)
		return func(ctx context.Context) error {
			event.Version++
			if !j.Puts {
				return s.journal.Append(ctx, event)
			}

			value, err := json.Marshal(event)
			if err == nil {
				_, err = w.node.KV().Set(ctx, key, value, kv.IfHeld(s.shard))
			}
			return err
		}
	})
}
