package growth

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/transport"
)

var schedules = []operation{
	{
		name:  "cron: `Add` n jobs",
		usual: 10,
		run: func(r *trial) {
			r.measure(r.n, func() {
				r.concurrently(r.n, func(i int) { r.addJob(i, "@yearly") })
				time.Sleep(100 * delay) // jobs join their groups in the background
			})
		},
	},
	{
		name:  "cron: n jobs fire",
		usual: 10,
		run: func(r *trial) {
			var calls atomic.Int64
			r.check(r.other.Handle("job", func(context.Context, transport.Message) (transport.Message, error) {
				calls.Add(1)
				return transport.Message{}, nil
			}))

			const period = 2 * time.Second
			r.concurrently(r.n, func(i int) { r.addJob(i, "@every "+period.String()) })
			r.await(&calls, r.n)
			r.measure(r.n, func() { time.Sleep(period) })
		},
	},
}

func (r *trial) addJob(i int, times string) {
	schedule, err := cron.Add(r.ctx, r.node, times, "job", nil, cron.Name(name(i)))
	r.check(err)
	r.atEnd(schedule.Stop)
}
