package scrape

import (
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/kithtype"
)

// maxJobQueues limits how many queues get metrics. The first queues by name get them.
const maxJobQueues = 100

// jobs sends the metrics of each queue of package jobs. All nodes report the same.
func (o *output) jobs(node Node) {
	queues, err := jobstore.Freeze(node.Sys())
	if err != nil { // the node has no state
		return
	}

	sent := 0
	for q := range queues.Summaries() {
		const name, help = "kith_jobs", "Jobs of a queue: waiting, delayed, running or set-aside."
		gauge(o, name, help, q.Waiting, "queue", q.Name, "state", string(kithtype.JobWaiting))
		gauge(o, name, help, q.Delayed, "queue", q.Name, "state", string(kithtype.JobDelayed))
		gauge(o, name, help, q.Running, "queue", q.Name, "state", string(kithtype.JobRunning))
		gauge(o, name, help, q.SetAside, "queue", q.Name, "state", string(kithtype.JobSetAside))
		gauge(o, "kith_jobs_oldest_seconds", "How long the oldest waiting job of a queue has been due.", q.Oldest.Seconds(), "queue", q.Name)
		gauge(o, "kith_jobs_workers", "Workers that take jobs of a queue, on all nodes.", q.Workers, "queue", q.Name)
		gauge(o, "kith_jobs_slots", "Slots of these workers.", q.Slots, "queue", q.Name)
		gauge(o, "kith_jobs_bytes", "Size of a queue, with the outcomes that it remembers.", q.Bytes, "queue", q.Name)
		gauge(o, "kith_jobs_max_bytes", "Size at which a queue refuses new jobs.", q.MaxBytes, "queue", q.Name)
		if sent++; sent == maxJobQueues {
			return
		}
	}
}
