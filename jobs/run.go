package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

const (
	// maxCrashes is the number of crashes after which a job is set aside. A job can share two with the
	// job that causes them.
	maxCrashes = 5
	// opsPerRun is the most operations or conditions that the end of a run needs.
	opsPerRun = 3

	// If a failure cannot be stored, the job has no growing pause. A job that exceeds value_bytes waits
	// for oversizePause. While the reserve is low, the worker waits for lowReservePause instead.
	oversizePause   = time.Minute
	lowReservePause = time.Second
)

var (
	// The results of runs that did not end by their function.
	errReturned = errors.New("the worker has returned the job")
	errCrashed  = errors.New("the worker has crashed")
	errExpired  = errors.New("the worker's session or lease has expired")

	// errLost means that a job does not belong to a run any more.
	errLost = errors.New("the job was canceled, or the lease has expired")
)

// run is a job that was assigned to a worker.
type run struct {
	key      string      // of the assignment
	token    kv.Revision // the revision that has created the assignment
	revision kv.Revision // of the assignment; it changes when the job is canceled
	job      jobstore.Entry
	gone     bool // the job was canceled, so only the assignment is left

	result error
	txn    *kv.Transaction // the job's own writes; may be nil
}

// loadRun returns the run for an assignment of this worker, or nil if there is none.
func (q *queue) loadRun(keys jobstore.Reader, worker, id string) *run {
	assignment, ok := keys.Get(q.Run(worker, id))
	if !ok {
		return nil
	}
	item, _ := keys.Get(q.Job(id))
	return &run{
		key:      assignment.Key,
		token:    kv.Revision(assignment.Created),
		revision: kv.Revision(assignment.Revision),
		job:      jobstore.NewEntry(id, item),
		gone:     item.Revision == 0 || item.Revision != jobstore.Decode[jobstore.Assignment](assignment.Value).Job,
	}
}

func (r *run) attempt() int { return r.job.Failures + r.job.Losses() + 1 }

func (r *run) fence() kv.Condition { return kv.IfRevision(r.revision).Of(r.key) }

// hasOwnTxn reports whether the run has succeeded with conditions or writes of its own.
func (r *run) hasOwnTxn() bool {
	if r.result != nil || r.gone || r.txn == nil {
		return false
	}
	conditions, then, otherwise := r.txn.Len()
	return conditions+then+otherwise > 0
}

// verdict is what becomes of a job whose run has not succeeded.
type verdict struct {
	header jobstore.Header
	pause  time.Duration
	aside  bool
	// obstacle is the limit of the cluster that keeps the failure from being stored, or "".
	obstacle string
}

// The values of verdict.obstacle.
const (
	stateBytes = "state_bytes"
	valueBytes = "value_bytes"
)

// judge returns the verdict on a job whose run has ended with this error.
func judge(h jobstore.Header, result error, maxFailures int) verdict {
	pauses := retry.Backoff{Min: time.Second, Max: time.Hour}
	h.Error = fmt.Sprint(result)

	if unknown, ok := result.(*unknownFieldError); ok {
		h.Refused = strings.TrimSpace(h.Refused + " " + unknown.argsType)
		return verdict{header: h}
	}
	switch h.Refused = ""; {
	case result == errExpired && !h.Expired:
		h.Expired = true
		return verdict{header: h}
	case result == errExpired || result == errCrashed:
		if h.Crashes++; h.Crashes == 1 {
			return verdict{header: h}
		}
		return verdict{header: h, pause: pauses.After(h.Crashes - 1), aside: h.Crashes >= maxCrashes}
	}
	h.Failures++
	aside := h.Failures >= maxFailures || errors.Is(result, ErrGiveUp)
	return verdict{header: h, pause: retry.Jitter(pauses.After(h.Failures)), aside: aside}
}

// finish commits the ends of runs, many in each transaction. Each transaction continues a copy of
// base. A run that has lost its job counts as finished, and is marked as gone. After an error, finish
// may be called again with the same runs.
func (q *queue) finish(ctx context.Context, base *kv.Transaction, runs []*run) error {
	var batches [][]*run
	open, size, most := -1, 0, q.Batch(opsPerRun)
	for _, r := range runs {
		if r.hasOwnTxn() {
			batches = append(batches, []*run{r})
			continue
		}
		if size += len(r.job.Args); open < 0 || len(batches[open]) == most || size > jobstore.MaxBatchBytes {
			open, size = len(batches), len(r.job.Args)
			batches = append(batches, nil)
		}
		batches[open] = append(batches[open], r)
	}
	return inParallel(batches, func(batch []*run) error { return q.finishBatch(ctx, base, batch) })
}

// finishBatch commits the ends of runs in one transaction. A run with writes of its own comes alone.
func (q *queue) finishBatch(ctx context.Context, base *kv.Transaction, runs []*run) error {
	for len(runs) > 0 {
		own := runs[0].hasOwnTxn()
		txn := base.Clone().Then(jobstore.Borrow())
		if own {
			if _, _, otherwise := runs[0].txn.Len(); otherwise > 0 { // it would take effect if the run has lost the job
				runs[0].result = fmt.Errorf("%w: Job.Txn must not have an Else", ErrGiveUp)
				continue
			}
			txn = runs[0].txn.Clone()
			if mutation.Bug(mutation.JobWritesAlone) {
				_, _ = q.node.KV().Commit(ctx, txn)
				txn = kv.Txn()
			}
		}

		// Each run adds its fence, and then perhaps a condition on its record.
		edit := q.Edit(txn)
		fences, verdicts := make([]int, len(runs)), make([]verdict, len(runs))
		for i, r := range runs {
			fences[i], _, _ = txn.Len()
			verdicts[i] = q.addEnd(edit, r)
		}

		result, err := edit.Commit(ctx)
		_, outOfBounds := errors.AsType[*kv.BoundError](err)
		switch {
		case own && (outOfBounds || errors.Is(err, kv.ErrInvalid) || errors.Is(err, kv.ErrTooLarge)):
			runs[0].result = fmt.Errorf("Job.Txn was refused: %w", err)
		case err != nil:
			return err
		case result.Succeeded:
			q.logEnds(runs, verdicts)
			if !slices.ContainsFunc(verdicts, func(v verdict) bool { return v.obstacle != stateBytes }) { // no job got further
				wakeup.Sleep(ctx, lowReservePause)
			}
			return nil
		case result.Failed.Index < fences[0] && own:
			runs[0].result = fmt.Errorf("a condition of Job.Txn does not hold: %v", result.Failed)
		case result.Failed.Index < fences[0]:
			return errLost
		default:
			if runs, err = q.afterConflict(runs, fences, result.Failed); err != nil {
				return err
			}
		}
	}
	return nil
}

// afterConflict returns the runs to commit after a condition of one of them has failed.
func (q *queue) afterConflict(runs []*run, fences []int, failed *kv.FailedCondition) ([]*run, error) {
	i, isFence := slices.BinarySearch(fences, failed.Index)
	if !isFence {
		runs[i-1].gone = true
		return runs, nil
	}

	r := runs[i]
	var now state.Item
	if err := q.node.Sys().View(func(m *state.Machine) { now, _ = m.Get(r.key) }); err != nil {
		return nil, err
	}
	if r.gone = true; kv.Revision(now.Created) != r.token { // the key may belong to a later run
		return slices.Delete(slices.Clone(runs), i, i+1), nil
	}
	r.revision = kv.Revision(now.Revision)
	return runs, nil
}

// addEnd adds the end of a run to a transaction.
func (q *queue) addEnd(e *jobstore.Edit, r *run) (v verdict) {
	e.Txn.If(r.fence()).Then(kv.OpDelete(r.key))

	job := r.job
	switch {
	case r.gone || r.result == errReturned:
	case r.result == nil:
		e.End(job, kithtype.JobSucceeded)
	case r.result == errCrashed && mutation.Bug(mutation.JobLostInCrash):
		e.End(job, kithtype.JobSucceeded)
	default:
		v = q.addFailure(e, job, r.result)
	}
	return v
}

// addFailure adds the verdict on a job to a transaction. If the cluster's limits have no room for the
// verdict, the job stays as it was, and lets the other jobs pass.
func (q *queue) addFailure(e *jobstore.Edit, job jobstore.Entry, result error) verdict {
	v := judge(job.Header, result, q.failures)

	// A lost worker always counts. Its assignments free more than that takes.
	if e.ReserveIsLow() && result != errCrashed && result != errExpired {
		v = verdict{header: job.Header, obstacle: stateBytes}
	}

	switch job.Header = v.header; {
	case !e.Fits(job):
		v = verdict{pause: retry.Jitter(oversizePause), obstacle: valueBytes}
		e.Postpone(job, v.pause)
	case v.obstacle == stateBytes:
		e.MoveToEnd(job)
	case v.aside:
		e.SetAside(job)
	default:
		e.Requeue(job, v.pause)
	}
	return v
}

func (q *queue) logEnds(runs []*run, verdicts []verdict) {
	for i, v := range verdicts {
		r := runs[i]
		switch {
		case v.obstacle != "":
			q.log.Warn("a job has failed, and a limit has no room to store that", "job", r.job.ID, "error", r.result, "limit", v.obstacle)
		case v.aside:
			q.log.Warn("a job was set aside", "job", r.job.ID, "attempt", r.attempt(), "error", r.result)
		case v.header.Failures > r.job.Failures:
			q.log.Warn("a job has failed", "job", r.job.ID, "attempt", r.attempt(), "error", r.result, "pause", v.pause)
		}
	}
}

// inParallel calls fn for all elements at once, and returns one of the errors.
func inParallel[T any](all []T, fn func(T) error) (err error) {
	if len(all) == 1 {
		return fn(all[0])
	}

	results := make(chan error)
	for _, element := range all {
		go func() { results <- fn(element) }()
	}
	for range all {
		if result := <-results; result != nil {
			err = result
		}
	}
	return err
}
