package replica

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/jobs"
)

// Work adds a worker of package jobs. When the replica stops, the worker takes no more jobs, and the
// node waits up to [Config].StopTimeout after the linger for the running ones. A job that takes longer
// is interrupted when the node leaves, and runs again on another replica. That counts as no failure.
//
// Failures of jobs never stop the replica. Only an invalid queue or worker does.
func (r *Replica) Work(w *jobs.Worker) {
	run := func(ctx context.Context) error {
		defer context.AfterFunc(r.stopping, w.Stop)()
		err := w.Run(ctx)
		if err == nil { // the program may have stopped the worker
			<-r.stopping.Done()
		}
		return err
	}
	r.add("Work", w == nil, func(origin string) {
		f := newFunction(origin, run)
		f.name = fmt.Sprintf("the worker of the queue %q (%s)", w.Queue(), origin)
		r.work.workers, r.work.queues = append(r.work.workers, f), append(r.work.queues, f)
	})
}
