package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

const (
	// maxPlanned limits the jobs of one round, and maxChanges the changes of one read.
	maxPlanned = 1024
	maxChanges = 1024
	// recountPause is the time between two checks of the queue's counter. Each visits all jobs.
	recountPause = time.Minute
)

// leader assigns the jobs of a queue, and takes them back from workers that are gone. It works in
// rounds: it brings its board up to date, decides, and waits for its commits. Only the leader creates
// assignments, so its board never shows too few of them, and limits hold.
type leader struct {
	*queue
	*board
	held kv.Condition
	seen uint64 // the board has all changes up to this revision

	risk             *risk // nil while suspects must wait
	assessed         time.Time
	suspectsRevision uint64 // the last revision of jobstore.SuspectsKey that the leader has seen

	// planLimit shrinks while the reserve of the quota has no room for a round's assignments.
	planLimit int
	again     bool // the next round must not wait for a change
}

// lead is the function of the queue's group.
func (q *queue) lead(ctx context.Context) error {
	l := &leader{queue: q, held: kv.IfHeld(group.MemberOf(ctx)), planLimit: maxPlanned}
	changed, unsubscribe := q.node.Sys().Subscribe(string(q.Keys))
	defer unsubscribe()
	if err := cmp.Or(l.rebuild(), l.correct(ctx)); err != nil {
		return err
	}

	timer := time.NewTimer(0)
	defer timer.Stop()
	recount := time.NewTicker(recountPause)
	defer recount.Stop()
	var drainChanged <-chan struct{}
	for {
		select {
		case revision := <-changed:
			if revision > 0 { // no earlier change matches, so the history before it is not needed
				l.seen = max(l.seen, revision-1)
			}
		case <-drainChanged:
		case <-timer.C:
		case <-recount.C:
			if err := l.correct(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}

		select {
		case <-changed: // catchUp is about to find that change
		default:
		}
		_, drainChanged = q.node.Duties().Drain.Status()
		if err := l.round(ctx); err != nil {
			return err
		}

		switch suspects, refused := l.waitsForTime(); {
		case l.again:
			timer.Reset(0)
		case suspects:
			timer.Reset(settleTime)
		case refused:
			timer.Reset(time.Second)
		}
	}
}

// correct stores the settings for callers that do not know them, and corrects the counter. It writes
// nothing if both are right.
func (l *leader) correct(ctx context.Context) error {
	keys, err := jobstore.Freeze(l.node.Sys())
	if err != nil {
		return err
	}

	txn := kv.Txn().If(l.held)
	if stored, _ := keys.Get(l.Settings()); string(stored.Value) != string(jobstore.Encode(l.settings)) {
		txn.Then(kv.OpSet(l.Settings(), jobstore.Encode(l.settings)))
	}
	if missing := l.Miscount(keys); missing != 0 {
		txn.Then(kv.OpAdd(l.Bytes(), missing))
	}
	if _, ops, _ := txn.Len(); ops > 0 {
		_, err = l.node.KV().Commit(ctx, txn.Then(jobstore.Borrow()))
	}
	return err
}

// rebuild replaces the board.
func (l *leader) rebuild() error {
	keys, err := jobstore.Freeze(l.node.Sys())
	if err != nil {
		return err
	}

	l.board, l.seen = newBoard(keys.ValueBytes), keys.Revision
	for _, folder := range []string{jobstore.WorkerFolder, jobstore.WaitFolder, jobstore.JobFolder} {
		for item := range keys.Range(string(l.Keys)+folder, "") {
			l.apply(strings.Clone(item.Key[len(l.Keys):]), &item)
		}
	}
	return nil
}

// catchUp applies the changes that this node has.
func (l *leader) catchUp() error {
	for target := uint64(0); target == 0 || l.seen < target; {
		var changes []state.Change
		var lost error
		var valueBytes int
		err := l.node.Sys().View(func(m *state.Machine) {
			if target == 0 {
				target = m.Revision()
			}
			changes, l.seen, lost = m.Changes(string(l.Keys), l.seen, maxChanges)
			valueBytes = int(m.Limits().GetValueBytes())
		})
		if err != nil {
			return err
		}
		if lost != nil || valueBytes != l.valueBytes {
			return l.rebuild()
		}
		for _, c := range changes {
			l.apply(c.Name[len(l.Keys):], c.Item)
		}
	}
	return nil
}

// round does all that is due.
func (l *leader) round(ctx context.Context) error {
	if err := l.catchUp(); err != nil {
		return err
	}

	var steps []func() error
	for _, w := range l.workers {
		if !w.alive {
			steps = append(steps, func() error { return l.takeBack(ctx, w.id, w.Worker) })
		}
	}
	for _, a := range l.canceled {
		if a.worker.alive {
			steps = append(steps, func() error { return l.interrupt(ctx, a) })
		}
	}
	for _, job := range l.unknown(maxPlanned) {
		steps = append(steps, func() error { return l.setAside(ctx, job) })
	}
	if err := inParallel(steps, func(step func() error) error { return step() }); err != nil {
		return err
	}
	if len(steps) > 0 {
		if err := l.catchUp(); err != nil {
			return err
		}
	}
	return l.assignJobs(ctx)
}

// takeBack ends the runs of a worker that is gone, and then deletes its keys.
func (l *leader) takeBack(ctx context.Context, id string, w jobstore.Worker) error {
	var runs []*run
	err := l.node.Sys().View(func(m *state.Machine) {
		for job := range l.Runs(m, id) {
			runs = append(runs, l.loadRun(m, id, job))
		}
	})
	if err != nil {
		return err
	}

	if len(runs) > 0 {
		if w.Node != "" && l.causeOfLoss(w) == errExpired {
			wakeup.Sleep(ctx, settleTime)
		}
		cause := l.causeOfLoss(w)
		for _, r := range runs {
			r.result = cause
		}
		if err := l.finish(ctx, kv.Txn().If(l.held).Then(kv.OpSet(jobstore.SuspectsKey, nil)), runs); err != nil {
			return err
		}
		l.log.Warn("jobs have lost their worker", "node", w.Node, "jobs", len(runs), "cause", cause)
	}
	_, err = l.node.KV().Commit(ctx, kv.Txn().If(l.held).Then(kv.OpDeletePrefix(l.Worker(id))))
	return err
}

// interrupt tells a worker that its job was canceled. That also ends the fence of the run.
func (l *leader) interrupt(ctx context.Context, a *assignment) error {
	key, value := l.Run(a.worker.id, a.id), a.Assignment
	value.Canceled = true
	txn := kv.Txn().If(l.held, kv.IfRevision(kv.Revision(a.token)).Of(key))
	_, err := l.node.KV().Commit(ctx, txn.Then(jobstore.Borrow(), kv.OpSet(key, jobstore.Encode(value))))
	return err
}

// setAside sets aside a waiting job. Its error already names the unknown field.
func (l *leader) setAside(ctx context.Context, job *waiter) error {
	var item state.Item
	err := l.node.Sys().View(func(m *state.Machine) { item, _ = m.Get(l.Job(job.id)) })
	if err != nil || item.Revision != job.revision {
		return err
	}

	entry := jobstore.NewEntry(job.id, item)
	edit := l.Edit(kv.Txn().If(l.held).Then(jobstore.Borrow()))
	if !edit.Fits(entry) { // it keeps waiting, which delays no other job
		return nil
	}
	edit.SetAside(entry)
	result, err := edit.Commit(ctx)
	if result.Succeeded {
		l.log.Warn("a job was set aside", "job", job.id, "error", entry.Error)
	}
	return err
}

// assignJobs gives jobs to free slots, in one transaction.
func (l *leader) assignJobs(ctx context.Context) error {
	l.updateRisk()

	// A job needs one operation, and a worker two conditions.
	limit := min(l.planLimit, l.Batch(1))
	if len(l.workers) > l.Batch(2) {
		limit = min(limit, l.Batch(2))
	}
	planned := l.plan(l.risk, l.node.Duties().Drain.Avoids, limit)
	l.again = len(planned) == limit

	var err error
	if len(planned) > 0 {
		err = l.commitAssignments(ctx, planned)
	}

	// The board gets the committed assignments again from the changes.
	for _, a := range planned {
		l.assign(a.id, nil)
	}

	switch {
	case errors.Is(err, errLost): // a worker or the suspects have changed
		l.again, l.risk = true, nil
	case errors.Is(err, kv.ErrQuota):
		if l.again = true; l.planLimit == 1 {
			return fmt.Errorf("the reserve has no room for an assignment: %w", err)
		}
		l.planLimit = max(len(planned)/2, 1)
	case err != nil:
		return err
	case l.again:
		l.planLimit = min(2*l.planLimit, maxPlanned)
	}
	return nil
}

func (l *leader) commitAssignments(ctx context.Context, batch []*assignment) error {
	txn := kv.Txn().If(l.held).Then(jobstore.Borrow())
	for i, a := range batch {
		if w := a.worker; !slices.ContainsFunc(batch[:i], func(earlier *assignment) bool { return earlier.worker == w }) {
			txn.If(kv.IfExists().Of(l.Alive(w.id)), kv.IfRevision(kv.Revision(w.revision)).Of(l.Info(w.id)))
		}
		txn.Then(kv.OpSet(l.Run(a.worker.id, a.id), jobstore.Encode(a.Assignment)))
	}
	hasSuspects := slices.ContainsFunc(batch, func(a *assignment) bool { return a.Crashes > 0 })
	if hasSuspects {
		txn.If(kv.IfRevision(kv.Revision(l.risk.revision)).Of(jobstore.SuspectsKey)).Then(kv.OpSet(jobstore.SuspectsKey, nil))
	}

	result, err := l.node.KV().Commit(ctx, txn)
	switch {
	case err != nil:
		return err
	case !result.Succeeded && result.Failed.Index == 0:
		return group.ErrLost
	case !result.Succeeded:
		return errLost
	case hasSuspects:
		l.risk.revision, l.suspectsRevision = uint64(result.Revision), uint64(result.Revision)
	}
	return nil
}

// updateRisk renews l.risk while suspects wait. After a worker of any queue was lost, this node needs
// a moment to see which voters are up, so the risk is unknown until the next time.
func (l *leader) updateRisk() {
	if suspects, _ := l.waitsForTime(); !suspects || time.Since(l.assessed) < settleTime {
		return
	}
	l.risk, l.assessed = l.assess(), time.Now()
	if l.risk != nil && l.risk.revision != l.suspectsRevision {
		l.risk, l.suspectsRevision = nil, l.risk.revision
	}
}
