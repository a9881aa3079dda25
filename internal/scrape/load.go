package scrape

import (
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/kithtype"
)

// load sends the totals of the node's usage meter. It omits the names of the users.
func (o *output) load(node Node, writes kithtype.WriteQueue) {
	o.queue(usage.QueueWrites, writes)

	m := usage.Of(node.Sys())
	counter(o, "kith_reads_total", "Linearizable reads of this node.", m.Reads.Load())

	queues := map[string]*usage.Queue{
		usage.QueueRequests: &m.Requests,
		usage.QueueUploads:  &m.Uploads,
		usage.QueueListings: &m.Listings,
	}
	for name, q := range queues {
		o.queue(name, kithtype.WriteQueue{
			Waiting:  int(q.Waiting.Load()),
			Sent:     q.Admitted.Load(),
			WaitTime: time.Duration(q.WaitTime.Load()),
			Dropped:  q.Dropped.Load(),
			Refused:  q.Refused.Load(),
		})
	}

	for route, durations := range m.Routes.All() {
		d := distribution{sum: durations.Seconds, buckets: make(map[float64]uint64)}
		for i, n := range durations.Buckets {
			d.count += n
			if i < len(usage.Bounds) {
				d.buckets[usage.Bounds[i].Seconds()] = d.count
			}
		}
		histogram(o, "kith_http_request_seconds", "Time until the end of the reply, including waits and streams.", d,
			"route", route.Path, "method", route.Method, "status", strconv.Itoa(route.Status))
	}
}

func (o *output) queue(name string, q kithtype.WriteQueue) {
	gauge(o, "kith_queue_waiting", "Work that waits in a queue of this node: writes, uploads, listings or requests.", q.Waiting, "queue", name)
	counter(o, "kith_queue_dropped_total", "Work whose caller gave up while it waited.", q.Dropped, "queue", name)
	counter(o, "kith_queue_refused_total", "Work that was refused because the queue was too long.", q.Refused, "queue", name)
	summary(o, "kith_queue_wait_seconds", "Time that admitted work has waited.", q.Sent, q.WaitTime, nil, "queue", name)
}
