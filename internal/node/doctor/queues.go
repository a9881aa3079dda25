package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
)

// queuesPause is the least time between two readings of the queues of package jobs.
const queuesPause = 5 * time.Second

// watchQueues keeps m.queues up to date until ctx ends. A reading visits every job, so the pause grows
// until that takes a hundredth of the time.
func (m *Monitor) watchQueues(ctx context.Context) {
	for took := time.Duration(0); wakeup.Sleep(ctx, min(max(queuesPause, 100*took), time.Minute)); {
		began := time.Now()
		var keys jobstore.Frozen
		found := false
		_ = m.Raft.View(func(machine *state.Machine) { // without a state, there are none
			if found = machine.HasKeys(jobstore.Root); found {
				keys = jobstore.FrozenOf(machine)
			}
		})

		if found {
			m.queues.Store(new(slices.Collect(keys.Summaries())))
		} else {
			m.queues.Store(nil)
		}
		took = time.Since(began)
	}
}
