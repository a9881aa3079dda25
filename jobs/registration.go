package jobs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

// Between two jobs, a slot is idle for two commits: the end of one job, and the assignment of the next.
// So a worker whose jobs are not much longer asks for jobs in advance: as many as it runs in shortRun.
const (
	shortRun    = 25 * time.Millisecond
	shortStreak = 32                     // so many short runs in a row make a worker ask
	maxAhead    = 128                    // for at most so many jobs,
	maxQueued   = 100 * time.Millisecond // until one of them has waited so long
)

// registration is a worker during one session of its node. One goroutine owns it.
type registration struct {
	*Worker
	id   string
	info jobstore.Worker // as stored

	session  context.Context // ends before the leader can take the jobs back
	running  context.Context // the parent of the jobs' contexts
	returned chan *task      // tasks whose function has returned
	finished chan finished
	commits  sync.WaitGroup

	tasks      map[string]*task // all assigned jobs, by ID
	seen       uint64           // the revision up to which tasks has all assignments
	queued     []*task          // wait for a slot, oldest first
	active     int              // functions that have not returned
	ended      []*task          // wait for the next commit
	committing bool
	streak     streak
	ahead      int  // jobs that the worker wants in advance
	stops      bool // the worker was stopped
	leaves     bool // the node is being removed, which may still fail
}

// streak counts short runs in a row.
type streak struct {
	runs int
	took time.Duration
}

// task is a run in a registration.
type task struct {
	*run
	received time.Time
	took     time.Duration
	cancel   context.CancelCauseFunc // nil until the function starts
	// occupies is true while the function occupies a slot of this registration.
	occupies atomic.Bool
}

func newWorkerID() string { return rand.Text()[:12] }

// uniqueName lets a node have several workers in the group of a queue.
func uniqueName(node Node) group.JoinOption { return group.Name(node.Name() + "." + newWorkerID()) }

// work registers the worker, and runs jobs until the worker has stopped or its session has ended. The
// end of ctx interrupts the jobs.
func (w *Worker) work(ctx context.Context) error {
	node := w.queue.node
	node.Duties().Drain.Settle(w.stopping)
	session, err := node.Sys().Session(w.stopping)
	if err != nil {
		return err
	}
	g := &registration{
		Worker:   w,
		id:       newWorkerID(),
		info:     jobstore.Worker{Node: node.Name(), Type: w.argsType},
		returned: make(chan *task),
		finished: make(chan finished),
		tasks:    make(map[string]*task),
	}
	err = node.Sys().View(func(m *state.Machine) {
		s, _ := m.Session(session.ID)
		g.info.Member, g.info.Incarnation = s.Member, m.Incarnation(s.Member)
	})
	if err != nil {
		return err
	}

	var end, interrupt context.CancelCauseFunc
	g.session, end = leasectx.WithCancelCause(session.Context)
	g.running, interrupt = leasectx.WithCancelCause(g.session)
	if mutation.Bug(mutation.JobOutlivesSession) {
		g.running = context.WithoutCancel(g.running)
	}
	defer context.AfterFunc(ctx, func() { interrupt(context.Cause(ctx)) })()

	err = g.serve()
	end(err)
	g.commits.Wait()
	g.abandon()
	g.held.Store(0)
	g.unregister(session.Context, err == nil)
	return err
}

// serve returns nil when the worker has stopped and has no jobs.
func (g *registration) serve() error {
	q := g.queue
	assigned, unsubscribe := q.node.Sys().Subscribe(q.Worker(g.id))
	defer unsubscribe()

	drain, drainChanged := q.node.Duties().Drain.Status()
	g.leaves = drain.Leaves()
	g.info = g.wanted()
	txn := kv.Txn().Then(jobstore.Borrow(), kv.OpSet(q.Alive(g.id), nil, kv.Ephemeral()), kv.OpSet(q.Info(g.id), jobstore.Encode(g.info)))
	if _, err := q.node.KV().Commit(g.session, txn); err != nil {
		return err
	}

	stopping := g.stopping.Done()
	overdue := time.NewTimer(time.Hour)
	defer overdue.Stop()
	for {
		if g.dispatch(); len(g.queued) > 0 {
			overdue.Reset(maxQueued - time.Since(g.queued[0].received))
		}
		g.commitEnded()
		err := g.publish()
		if g.held.Store(int64(len(g.tasks))); err != nil || g.stops && len(g.tasks) == 0 {
			return err
		}

		select {
		case <-assigned:
			err = g.readAssignments()
		case t := <-g.returned:
			g.onReturn(t)
		case f := <-g.finished:
			g.onFinish(f)
		case <-stopping:
			stopping, g.stops = nil, true
		case <-drainChanged:
			drain, drainChanged = q.node.Duties().Drain.Status()
			g.leaves = drain.Leaves()
		case <-g.changed:
		case <-overdue.C:
		case <-g.session.Done():
			err = context.Cause(g.session)
		}
		if err != nil {
			return err
		}
	}
}

// wanted returns what the leader should know about the worker.
func (g *registration) wanted() jobstore.Worker {
	info := g.info
	info.Slots, info.Ahead = int(max(g.slots.Load()-g.abandoned.Load(), 0)), g.ahead
	info.Stopping = g.stops || g.leaves
	return info
}

// publish stores what has changed about the worker. An assignment depends on the revision of that key,
// so afterwards none arrives that the change forbids.
func (g *registration) publish() error {
	q, info := g.queue, g.wanted()
	if info == g.info {
		return nil
	}

	txn := kv.Txn().If(kv.IfExists().Of(q.Alive(g.id))).Then(jobstore.Borrow(), kv.OpSet(q.Info(g.id), jobstore.Encode(info)))
	if err := q.persist(g.session, func() error {
		_, err := q.node.KV().Commit(g.session, txn)
		return err
	}); err != nil {
		return err
	}
	g.info = info
	return g.readAssignments()
}

// readAssignments queues the new jobs, and interrupts those that were canceled.
func (g *registration) readAssignments() error {
	q := g.queue
	var alive bool
	var added, canceled []*task
	err := q.node.Sys().View(func(m *state.Machine) {
		_, alive = m.Get(q.Alive(g.id))
		for id, item := range q.Runs(m, g.id) {
			switch {
			case item.Created > g.seen:
				added = append(added, &task{run: q.loadRun(m, g.id, id), received: time.Now()})
			case item.Revision > g.seen:
				canceled = append(canceled, g.tasks[id])
			}
		}
		g.seen = m.Revision()
	})
	if err == nil && !alive {
		err = cmp.Or(context.Cause(g.session), errors.New("the worker's key was deleted"))
	}

	for _, t := range canceled {
		if t == nil {
			continue
		}
		if t.cancel != nil {
			t.cancel(ErrCanceled)
		} else if slices.Contains(g.queued, t) {
			t.gone = true
		}
	}
	slices.SortStableFunc(added, func(a, b *task) int { return cmp.Compare(a.job.Item.Created, b.job.Item.Created) })
	for _, t := range added {
		g.tasks[t.job.ID] = t
	}
	g.queued = append(g.queued, added...)
	return err
}

// dispatch starts queued jobs in the free slots, and returns those that should not wait.
func (g *registration) dispatch() {
	info := g.wanted()
	for len(g.queued) > 0 {
		t := g.queued[0]
		switch {
		case t.gone || info.Stopping || g.running.Err() != nil:
			g.giveBack(1)
		case g.active < info.Slots:
			g.queued = g.queued[1:]
			g.start(t)
		case time.Since(t.received) >= maxQueued:
			g.streak, g.ahead = streak{}, 0
			g.giveBack(len(g.queued))
		default:
			return
		}
	}
}

// giveBack returns the first n queued jobs to the leader.
func (g *registration) giveBack(n int) {
	for _, t := range g.queued[:n] {
		t.result = errReturned
	}
	g.ended, g.queued = append(g.ended, g.queued[:n]...), g.queued[n:]
}

// start calls the job's function in a goroutine.
func (g *registration) start(t *task) {
	ctx, cancel := leasectx.WithCancelCause(g.running)
	t.cancel = cancel
	t.occupies.Store(true)
	g.active++

	g.functions.Go(func() {
		began := time.Now()
		stopped := g.queue.node.Duties().ExpectStop(ctx, "a job of queue", g.queue.Name())
		defer func() {
			if value := recover(); value != nil {
				t.result = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
			}
			if t.result != nil && g.running.Err() != nil {
				t.result = errReturned
			}
			t.took = time.Since(began)
			stopped()
			cancel(nil)
			g.report(t)
		}()

		t.result = errors.New("the function has called runtime.Goexit") // unless it returns
		t.result = g.call(ctx, t.run)
	})
}

// report passes on a task whose function has returned. It runs in the goroutine of the task.
func (g *registration) report(t *task) {
	if !t.occupies.Swap(false) {
		g.abandoned.Add(-1)
		wakeup.Signal(g.changed)
		return
	}
	select {
	case g.returned <- t:
	case <-g.session.Done():
	}
}

// abandon leaves the functions that still run to the worker's next registration, so that a function
// that ignores its context blocks only its own slot.
func (g *registration) abandon() {
	for _, t := range g.tasks {
		if t.occupies.Swap(false) {
			g.abandoned.Add(1)
		}
	}
}

func (g *registration) onReturn(t *task) {
	g.active--
	g.measure(t.took)

	if t.hasOwnTxn() { // it may have to wait for the quota, and must not delay others
		g.commit([]*task{t}, false)
	} else {
		g.ended = append(g.ended, t)
	}
}

// measure raises the number of jobs in advance after a streak. Each change is a write, so it omits small ones.
func (g *registration) measure(took time.Duration) {
	if g.streak = (streak{g.streak.runs + 1, g.streak.took + took}); took >= shortRun {
		g.streak = streak{}
	}
	if g.streak.runs < shortStreak {
		return
	}

	perSlot := int(min(shortRun*shortStreak/max(g.streak.took, 1), maxAhead))
	if n := min(perSlot*min(g.info.Slots, maxAhead), maxAhead); n > g.ahead*3/2 {
		g.ahead = n
	}
	g.streak = streak{}
}

// commitEnded commits the ends that have gathered during the last such commit.
func (g *registration) commitEnded() {
	if len(g.ended) > 0 && !g.committing {
		g.commit(g.ended, true)
		g.ended, g.committing = nil, true
	}
}

func (g *registration) commit(tasks []*task, shared bool) {
	runs := make([]*run, len(tasks))
	for i, t := range tasks {
		runs[i] = t.run
	}

	g.commits.Go(func() {
		err := g.queue.persist(g.session, func() error {
			err := g.queue.finish(g.session, kv.Txn(), runs)
			if !shared && errors.Is(err, kv.ErrQuota) && g.running.Err() != nil {
				runs[0].result = errReturned // Run must not wait for the quota
			}
			return err
		})
		if err != nil {
			return
		}
		select {
		case g.finished <- finished{tasks, shared}:
		case <-g.session.Done():
		}
	})
}

// finished are tasks whose end is committed.
type finished struct {
	tasks  []*task
	shared bool // they come from commitEnded
}

func (g *registration) onFinish(f finished) {
	g.committing = g.committing && !f.shared
	for _, t := range f.tasks {
		if g.tasks[t.job.ID] == t { // otherwise the job was assigned again
			delete(g.tasks, t.job.ID)
		}
	}
}

// unregister deletes the worker's keys. Unless the worker has stopped in order, it leaves its jobs and
// its description to the leader. The keys also end with the session.
func (g *registration) unregister(session context.Context, stopped bool) {
	q := g.queue
	txn := kv.Txn().Then(kv.OpDelete(q.Alive(g.id)))
	if stopped {
		txn.Then(kv.OpDelete(q.Info(g.id)))
	}

	// If the session ended during the registration, the key may belong to the next one. Otherwise it
	// goes with the session, which leaves the jobs time to stop (S11).
	ctx := session
	if session.Err() != nil && len(g.tasks) == 0 {
		ctx = g.stopping
	}
	_ = q.persist(ctx, func() error {
		_, err := q.node.KV().Commit(ctx, txn)
		return err
	})
}

// persist calls commit until it succeeds or ctx ends. It logs the first refusal.
func (q *queue) persist(ctx context.Context, commit func() error) error {
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}
	for logged := false; ; backoff.Sleep(ctx) {
		err := commit()
		if err == nil || ctx.Err() != nil {
			return err
		}
		if !logged && (errors.Is(err, kv.ErrQuota) || errors.Is(err, kv.ErrTooLarge)) {
			logged = true
			q.log.Warn("a worker waits until the cluster's limits admit its write", "error", err)
		}
	}
}
