package shard

import (
	"context"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/plan"
)

const (
	// A successor enters a queue behind the planned owner. If the owner has not entered, the
	// successor enters anyway once its parts have not changed for ownerPatience, or maxOwnerPatience
	// after the plan has arrived.
	ownerPatience, maxOwnerPatience = time.Second, 10 * time.Second

	// successorPatience is how long a worker that stops waits for a shard to get a successor.
	successorPatience = 2 * time.Second
)

// localMember is a worker of this node from joining the group to leaving it, within one session. One
// goroutine runs it, and never waits for the cluster or for a function: commands run in the
// background and report to the mailbox. The worker writes to the cluster only when something
// changes.
type localMember struct {
	*worker
	session replica.Session
	slot    *queue.Slot     // the worker's slot in the group
	id      uint64          // the slot's token
	table   table           // the server's table for this count
	ctx     context.Context // ends when run returns, not when the worker is told to stop

	view          *plan.View // the view of the group; see setView
	groupRevision uint64     // the revision at which the group was last read
	now           uint64     // see agreedTime

	parts      map[int]*part // shards that this worker has, waits for, or is planned for
	owned      int           // the number of parts that own their shard
	complained time.Time     // when the last warning was logged; see complaintPause

	leaving time.Time // when the worker began to leave; zero if it has not
	hurry   bool      // drain shards even if they have no successor
	stopped bool      // the worker is leaving, and its last function returned before the session ended

	patience  patience
	moves     moves
	quota     quota
	loads     loads
	progress  progress
	probation probation
	prober    prober
	planner   planner
	writer    writer
}

// patience says how long successors wait for the owners of one plan; see ownerPatience.
type patience struct {
	planned time.Time // when the plan arrived
	changed time.Time // when a part last changed
	over    bool
}

func newLocalMember(w *worker, session replica.Session, slot *queue.Slot) *localMember {
	return &localMember{
		worker:  w,
		session: session,
		slot:    slot,
		id:      slot.Token(),
		table:   w.server.tableFor(w.set.count),
		view:    plan.NewView(slot.Token(), w.set.manager.queues.Name(), w.set.count),
		parts:   make(map[int]*part),

		loads:    loads{set: w.set, node: &w.server.loads, past: w.past},
		progress: progress{late: make(map[int]*part)},
		writer:   writer{record: w.firstRecord()},
	}
}

// run works until the session ends, or until the worker has handed over all its shards. The worker
// hands its shards over when it is told to stop, when its slot in the group is revoked, or when the
// lease of its client has ended.
func (m *localMember) run() {
	var cancel context.CancelFunc
	m.ctx, cancel = context.WithCancel(context.WithoutCancel(m.worker.ctx))
	defer cancel()

	defer m.end()
	defer m.replica.Listen(m.set.group, m.mailbox.signal)()
	defer context.AfterFunc(m.worker.ctx, m.mailbox.signal)()
	defer context.AfterFunc(m.slot.Context(), m.mailbox.signal)()

	drainedChanged, unsubscribe := m.replica.Subscribe(state.DrainedPrefix)
	defer unsubscribe()
	m.readDrained()

	m.readGroup()
	m.probation.pending = !m.history.HasWorked() && (m.view.Plan() != nil || m.view.HasProvenPeer())
	m.checkProbation()

	for m.hasSession() {
		wake := m.work()
		m.stopped = m.stopped || m.isLeaving() && m.owned == 0 && m.hasSession()
		if m.isLeaving() && len(m.parts) == 0 && m.writer.writing == nil {
			return
		}

		var timer <-chan time.Time
		if !wake.IsZero() {
			timer = time.After(time.Until(wake))
		}

		select {
		case <-m.mailbox.wake:
		case <-drainedChanged:
			m.readDrained()
		case <-timer:
		case <-m.session.Context.Done():
		}
	}
}

// work runs the steps that are due, and returns when the next step is due. It handles shards before
// planning, because callers wait for the shards.
func (m *localMember) work() (wake time.Time) {
	m.now = 0
	m.readGroup()

	return plan.Earliest( // the steps run in this order
		m.checkLeaving(),
		m.stepParts(),
		m.checkProgress(),
		m.reviewKeys(),
		m.startWaiting(),
		m.checkProbation(),
		m.watchQuota(),
		m.probe(),
		m.settleReports(),
		m.watchZones(),
		m.publish(),
	)
}

// stepParts steps the parts that have changed, and the parts that have waited for other moves or for
// an owner.
func (m *localMember) stepParts() (wake time.Time) {
	for _, index := range m.mailbox.take() {
		m.step(index)
		m.patience.changed = time.Now()
	}

	for len(m.moves.deferred) > 0 && m.mayMove() {
		if p := m.parts[m.moves.takeDeferred()]; p != nil {
			p.deferred = false
			m.step(p.index)
		}
	}

	if m.view.Plan() == nil || m.patience.over {
		return time.Time{}
	}
	quietEnd, quiet := m.set.manager.extend(m.patience.changed.Add(ownerPatience), late.Commit)
	lastEnd, overdue := m.set.manager.extend(m.patience.planned.Add(maxOwnerPatience), 2*late.Commit)
	if !quiet && !overdue {
		return plan.Earliest(quietEnd, lastEnd)
	}

	m.patience.over = true
	m.markParts()
	return time.Time{}
}

// hasSession reports whether this worker can still use its session. Once it cannot, the worker must
// not give up a slot: a client's session outlasts the client, and the client's program may still be
// working.
func (m *localMember) hasSession() bool {
	return m.session.Context.Err() == nil && m.replica.Context().Err() == nil
}

// end leaves the group. Parts remain only if the session has ended, which removes their slots, or if the
// handle of a client was closed.
func (m *localMember) end() {
	for _, p := range m.parts {
		owned := p.shard
		if owned != nil {
			m.disown(p)
		}
		m.removePart(p)
		m.wg.Go(func() { m.dropPart(p, owned) })
	}

	if m.view.Plan().WorkerIDs()[m.id] || m.isLeaving() {
		m.past.interrupted.Store(!m.hasSession() || m.worker.ctx.Err() == nil)
	}

	if m.hasSession() {
		m.left[m.id] = true
		m.forgetSaved()
		_ = m.slot.Leave(m.ctx) // fails only if the slot is gone already
	} else {
		m.drop(m.slot)
	}
}

// drop ends the use of a slot when the worker has no session. If the worker had stopped before it
// lost the session, its node gives the slot up. Otherwise the worker only forgets the slot. It
// cannot call Leave, which would block: a node that is cut off or removed never sees the slot leave
// its queue.
func (m *localMember) drop(slot *queue.Slot) {
	if m.stopped {
		slot.Abandon()
	} else {
		slot.ForgetIfLeaseEnded()
	}
}

// agreedTime returns the cluster's time. It reads the clock once for each round of work.
func (m *localMember) agreedTime() uint64 {
	if m.now == 0 {
		m.now = m.set.manager.agreedTime()
	}
	return m.now
}

func (m *localMember) isLeaving() bool { return !m.leaving.IsZero() }

// checkLeaving begins to leave when the worker is told to stop, and ends the wait for successors.
func (m *localMember) checkLeaving() (wake time.Time) {
	if !m.isLeaving() && (m.worker.ctx.Err() != nil || m.slot.Context().Err() != nil) {
		m.leaving = time.Now()
		m.markParts()
	}

	if !m.isLeaving() || m.hurry {
		return time.Time{}
	}
	if end := m.leaving.Add(successorPatience); m.view.HasUndrainedPeer() && !passed(end) {
		return end
	}

	m.hurry = true
	m.markParts()
	return time.Time{}
}

// markParts makes the next round step every part. Call it after a change that affects all parts.
func (m *localMember) markParts() {
	for index := range m.parts {
		m.mailbox.mark(index)
	}
}

// command is a call to the cluster that runs in the background.
type command struct {
	done chan struct{} // closed when the next fields are set
	slot *queue.Slot   // the new slot, if the command enters a queue
	err  error
}

// background runs fn as a command, and then calls wake.
func (m *localMember) background(wake func(), fn func() (*queue.Slot, error)) *command {
	c := &command{done: make(chan struct{})}
	m.wg.Go(func() {
		c.slot, c.err = fn()
		close(c.done)
		wake()
	})
	return c
}
