package main

import (
	"context"
	"errors"
	"log"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
)

// callTimeout is the time after which a call has failed.
const callTimeout = time.Second

// payload is the body of each call and of its reply.
var payload = make([]byte, 64)

// system is the part of a worker that differs between the systems.
type system interface {
	// work takes shards until the worker stops, and records that in the journal. It does not wait
	// for any.
	work(ctx context.Context, job workJob) error
	// call calls the owner of a key.
	call(ctx context.Context, key string) error
	// stop hands the shards over, and leaves the cluster.
	stop()
}

// worker is a worker process.
type worker struct {
	harness.NoProber
	system  system
	journal *journal

	endLoad   context.CancelFunc // nil if there is no load
	calls     sync.WaitGroup
	succeeded atomic.Int64
}

// registry lists the child processes and their jobs.
var registry = harness.Registry[*worker]{
	Kinds: map[string]func(context.Context, harness.Spec) (*worker, func(), error){
		"kith": workerOf(startKith),
		"etcd": workerOf(startEtcd),
		"ring": workerOf(startRing),
		"etcd-server": func(ctx context.Context, s harness.Spec) (*worker, func(), error) {
			stop, err := servers.StartEtcd(ctx, s)
			return nil, stop, err
		},
	},
	Jobs: map[string]func() harness.Job[*worker]{
		"work":        func() harness.Job[*worker] { return new(workJob) },
		"load":        func() harness.Job[*worker] { return new(loadJob) },
		"raft leader": func() harness.Job[*worker] { return new(leaderJob) },
		"rate":        func() harness.Job[*worker] { return new(rateJob) },
		"fill":        func() harness.Job[*worker] { return new(fillJob) },
		"complete":    func() harness.Job[*worker] { return new(completeJob) },
		"append":      func() harness.Job[*worker] { return new(appendJob) },
		"cost":        func() harness.Job[*worker] { return new(costJob) },
		"memory":      func() harness.Job[*worker] { return new(memoryJob) },
	},
}

// workerOf returns the function that starts a worker of a system.
func workerOf(start func(context.Context, harness.Spec, *journal) (system, error)) func(context.Context, harness.Spec) (*worker, func(), error) {
	return func(ctx context.Context, s harness.Spec) (*worker, func(), error) {
		j, err := openJournal(s.Members[s.Node].Dir)
		if err != nil {
			return nil, nil, err
		}

		w := &worker{journal: j}
		if w.system, err = start(ctx, s, j); err != nil {
			return nil, nil, errors.Join(err, j.file.Close())
		}

		return w, func() {
			w.stopLoad()
			w.system.stop()
		}, nil
	}
}

// workJob makes the worker take shards.
type workJob struct {
	Shards int
	State  bool // a shard is served when its state is loaded
	Fails  bool // no shard can be loaded
}

func (j *workJob) Run(ctx context.Context, w *worker) (any, error) {
	return nil, w.system.work(ctx, *j)
}

// loadJob replaces the worker's load. Its result is the number of calls of the former load that
// have succeeded.
type loadJob struct {
	Rate int // calls per second; 0 for none
}

func (j *loadJob) Run(ctx context.Context, w *worker) (any, error) {
	w.stopLoad()
	succeeded := w.succeeded.Swap(0)

	if j.Rate > 0 {
		ctx, w.endLoad = context.WithCancel(ctx)
		w.calls.Go(func() { w.load(ctx, time.Second/time.Duration(j.Rate)) })
	}
	return succeeded, nil
}

// stopLoad waits for the calls in progress.
func (w *worker) stopLoad() {
	if w.endLoad != nil {
		w.endLoad()
	}
	w.calls.Wait()
}

// load starts a call after each interval until ctx ends, whether or not earlier ones have ended.
func (w *worker) load(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.calls.Go(w.callRandomKey)
		}
	}
}

func (w *worker) callRandomKey() {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()

	if err := w.system.call(ctx, strconv.FormatUint(rand.Uint64(), 36)); err != nil {
		w.journal.add(callFailed, 0)
		log.Print("call failed: ", err)
		return
	}
	w.succeeded.Add(1)
}
