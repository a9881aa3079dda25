package main

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// statePrefix is followed by the index of a shard. The value is the JSON of its state.
const statePrefix = "/state/"

// load reads the state of a shard whose mutex the worker holds, if the job has state.
func (w *etcdWorker) load(ctx context.Context, index int) error {
	if w.job.Fails {
		return errBadRelease
	}
	if !w.job.State {
		return nil
	}

	for ; ctx.Err() == nil; time.Sleep(retryDelay) {
		reply, err := w.etcd.Get(ctx, statePrefix+strconv.Itoa(index))
		if err != nil {
			continue
		}

		var state shardState
		if len(reply.Kvs) > 0 {
			err = json.Unmarshal(reply.Kvs[0].Value, &state)
		}
		w.states.Store(index, state)
		return err
	}
	return ctx.Err()
}

func (w *etcdWorker) fill(ctx context.Context) error {
	state := make(shardState)
	for n := range fillEvents {
		state.put(nthItem(n))
	}
	value, err := json.Marshal(state)
	if err != nil {
		return err
	}

	var owned []int
	for index := range w.states.Range {
		owned = append(owned, index.(int))
	}
	return harness.Parallel(8, len(owned), func(_, i int) error {
		w.states.Store(owned[i], state)
		_, err := w.etcd.Put(ctx, statePrefix+strconv.Itoa(owned[i]), string(value))
		return err
	})
}

func (w *etcdWorker) complete() (n int) {
	for _, state := range w.states.Range {
		if len(state.(shardState)) == stateItems {
			n++
		}
	}
	return n
}
