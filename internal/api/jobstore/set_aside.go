package jobstore

import (
	"context"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

// MaxBatchBytes limits the arguments that one transaction rewrites, unless it has only one job.
const MaxBatchBytes = 1 << 20

// CancelSetAside cancels jobs that were set aside, and whose IDs are greater than after: as many as fit
// into one transaction. It returns their number, and the value of after for the rest, "" if none is left.
func (q *Queue) CancelSetAside(ctx context.Context, after string) (count int, next string, err error) {
	return q.changeSetAside(ctx, "cancel jobs of", after, func(e *Edit, job Entry) { e.End(job, kithtype.JobCanceled) })
}

// RetrySetAside is like CancelSetAside, but retries the jobs.
func (q *Queue) RetrySetAside(ctx context.Context, after string) (count int, next string, err error) {
	return q.changeSetAside(ctx, "retry jobs of", after, (*Edit).revive)
}

func (q *Queue) changeSetAside(ctx context.Context, op, after string, edit func(*Edit, Entry)) (count int, next string, _ error) {
	for {
		var jobs []Entry
		most := q.Batch(2)
		err := q.Read(ctx, func(m *state.Machine) {
			next = ""
			size := 0
			for id, item := range below(m, q.Aside(""), after) {
				if len(jobs) == most || size > MaxBatchBytes {
					next = jobs[len(jobs)-1].ID
					return
				}
				jobs, size = append(jobs, NewEntry(id, item)), size+len(item.Value)
			}
		})
		if err != nil || len(jobs) == 0 {
			return 0, "", outcome.With(op, q.Name(), err, outcome.NotDone)
		}

		e := q.Edit(kv.Txn().Then(Borrow()))
		for _, job := range jobs {
			edit(e, job)
		}
		if result, err := e.Commit(ctx); err != nil {
			return 0, "", outcome.With(op, q.Name(), err, outcome.Unknown)
		} else if result.Succeeded {
			return len(jobs), next, nil
		}
	}
}
