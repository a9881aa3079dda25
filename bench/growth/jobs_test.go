package growth

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kv"
)

const (
	measuredJobs = 800
	jobsPerTxn   = 40
	jobSlots     = 200 // of all workers together
)

var queues = []operation{
	{
		name:  "jobs: one `Add` beside a backlog of n",
		usual: 1000,
		run: func(r *trial) {
			r.addBacklog(r.n)
			r.startWorker(r.other, 0, nil)
			r.probe(func(int) { r.ok(queueOn(r.node).Add(r.ctx, value)) })
		},
	},
	{
		name:  "jobs: one runs from a backlog of n",
		usual: 1000,
		run:   func(r *trial) { r.runJobs(r.n, 1) },
	},
	{
		name:  "jobs: one runs among n workers",
		usual: 2,
		run:   func(r *trial) { r.runJobs(measuredJobs+jobSlots, r.n) },
	},
}

func queueOn(node *kith.Node) *jobs.Queue[[]byte] {
	return jobs.New[[]byte](node, "queue", jobs.Options{})
}

func (r *trial) addBacklog(count int) {
	r.concurrently(count/jobsPerTxn, func(int) {
		txn := kv.Txn()
		for range jobsPerTxn {
			r.ok(queueOn(r.node).AddTo(txn, value))
		}
		r.ok(r.node.KV().Commit(r.ctx, txn))
	})
	time.Sleep(10 * time.Second) // the nodes finish the snapshots that this has caused
}

// startWorker returns when the worker has registered, and the queue has a leader.
func (r *trial) startWorker(node *kith.Node, slots int, fn func(context.Context)) {
	w := queueOn(node).Worker(slots, func(ctx context.Context, _ *jobs.Job[[]byte]) error {
		fn(ctx)
		return ctx.Err()
	})
	r.background.Go(func() { w.Run(r.ctx) })
	time.Sleep(50 * delay)
}

// runJobs measures the ends of jobs, each with the start of the next one. One ends every millisecond.
func (r *trial) runJobs(backlog, workers int) {
	var started atomic.Int64
	end := make(chan struct{})
	r.addBacklog(backlog)
	for i := range workers {
		r.startWorker(r.Nodes()[i%3], jobSlots/workers, func(ctx context.Context) {
			started.Add(1)
			select {
			case <-end:
			case <-ctx.Done():
			}
		})
	}
	r.await(&started, jobSlots)

	r.measure(measuredJobs, func() {
		for range measuredJobs {
			end <- struct{}{}
			time.Sleep(delay)
		}
		r.await(&started, jobSlots+measuredJobs)
	})
}
