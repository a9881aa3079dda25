package shard

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/timeline"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

const (
	// A successor enters a queue behind the planned owner. If that is missing, it enters anyway when
	// its shards have not changed for ownerPatience, or maxOwnerPatience after the plan.
	ownerPatience, maxOwnerPatience = time.Second, 10 * time.Second

	// successorPatience is how long a worker that stops waits for a shard to get a successor.
	successorPatience = 2 * time.Second
)

// localMember is a worker of this node from joining the group to leaving it, within one session.
// One goroutine runs it, and never waits for the cluster or for a function: commands run in the
// background and report to the mailbox. Without changes it writes nothing.
type localMember struct {
	*worker
	session replica.Session
	slot    *queue.Slot     // in the group
	id      uint64          // the slot's token
	table   table           // of the server
	ctx     context.Context // ends when run returns, not when the worker is to stop

	// The group as it was last read.
	groupRevision uint64
	members       []record.Member
	planRevision  uint64         // of the slot that was last searched for a plan
	plan          *record.Plan   // the last one seen; it stays when its planner has gone
	shares        map[uint64]int // its ownerIDs

	// What follows from the group and the keys.
	drained       map[string]bool // by node
	unreachable   map[string]bool // by node
	reported      map[string]bool // the same before reportsSettle is over
	reportedAt    time.Time
	refusesShards bool // see isDrained
	drainWaits    bool // see standingOf
	probeTargets  []string

	parts    map[int]*part // shards that this worker has, waits for, or is planned for
	owned    int           // parts that have their shard
	moving   int           // parts that count towards MaxMoves
	deferred []int         // parts that wait until fewer are moving

	planned   time.Time // when the plan arrived
	changed   time.Time // when a part last changed
	impatient bool      // see ownerPatience

	leaving time.Time // since when; zero before
	hurry   bool      // shards are drained also without a successor
	stopped bool      // it leaves, and its last function has returned while it had its session

	tight        bool      // see checkQuota
	tightEnd     time.Time // it stays so until then
	quotaChecked time.Time // last
	terse        bool      // its record has exceeded value_bytes, so it leaves the details of errors out
	complained   time.Time // last; see complaintPause

	progress  progress
	loads     loads
	probation probation
	prober    prober
	planner   planner
	now       uint64    // see agreedTime
	next      time.Time // when to wake without a signal; zero for never
}

func newLocalMember(w *worker, session replica.Session, slot *queue.Slot) *localMember {
	return &localMember{
		worker:  w,
		session: session,
		slot:    slot,
		id:      slot.Token(),
		table:   w.server.tableFor(w.set.count),
		parts:   make(map[int]*part),

		progress: progress{late: make(map[int]*part)},
		planner:  planner{record: w.firstRecord()},
	}
}

// run works until the session ends, or until the worker has handed over all its shards. It does
// that when it is to stop, its slot in the group was revoked, or the lease of its client has ended.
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
	m.probation.pending = !m.history.HasWorked() && (m.plan != nil || m.hasProvenPeer())
	m.checkProbation()

	for m.hasSession() {
		m.next, m.now = time.Time{}, 0
		m.work()
		m.stopped = m.stopped || m.isLeaving() && m.owned == 0 && m.hasSession()
		if m.isLeaving() && len(m.parts) == 0 && m.planner.writing == nil {
			return
		}

		var timer <-chan time.Time
		if !m.next.IsZero() {
			timer = time.After(time.Until(m.next))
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

// work does what is due. Shards come before planning, since callers wait for them.
func (m *localMember) work() {
	m.readGroup()
	m.checkLeaving()

	for _, index := range m.mailbox.take() {
		m.step(index)
		m.changed = time.Now()
	}

	for len(m.deferred) > 0 && m.moving < m.maxMoves() {
		index := m.deferred[0]
		m.deferred = m.deferred[1:]
		if p := m.parts[index]; p != nil {
			p.deferred = false
			m.step(index)
		}
	}

	if m.plan != nil && !m.impatient && (m.overdue(m.changed.Add(ownerPatience), late.Commit) ||
		m.overdue(m.planned.Add(maxOwnerPatience), 2*late.Commit)) {
		m.impatient = true
		m.markParts()
	}

	m.checkProgress()
	m.startWaiting()
	m.checkProbation()
	m.watchQuota()
	m.probe()
	m.settleUnreachable()
	m.watchZones()
	m.publish()
}

// hasSession reports whether this worker can still use its session. After that it gives up no slot:
// the session of a client outlasts the client, whose program may still be working.
func (m *localMember) hasSession() bool {
	return m.session.Context.Err() == nil && m.replica.Context().Err() == nil
}

// end leaves the group. Parts remain only if the session has ended, which removes their slots, or if the
// handle of a client was closed. A worker that had stopped by then leaves the rest to its node.
func (m *localMember) end() {
	for _, p := range m.parts {
		if p.shard != nil {
			m.disown(p)
		}
		if m.stopped {
			m.wg.Go(p.abandon)
		}
		m.removePart(p)
	}

	if m.plan.WorkerIDs()[m.id] || m.isLeaving() {
		m.past.interrupted.Store(!m.hasSession() || m.worker.ctx.Err() == nil)
	}

	if m.hasSession() {
		m.left[m.id] = true
		m.forgetSaved()
		_ = m.slot.Leave(m.ctx) // fails only if the slot is gone already
	} else if m.stopped {
		m.slot.Abandon()
	}
}

// agreedTime returns the cluster's time. It asks once in each round of work.
func (m *localMember) agreedTime() uint64 {
	if m.now == 0 {
		m.now = m.set.manager.agreedTime()
	}
	return m.now
}

// due reports whether t has come. If not, run wakes then.
func (m *localMember) due(t time.Time) bool {
	if !time.Now().Before(t) {
		return true
	}

	if m.next.IsZero() || t.Before(m.next) {
		m.next = t
	}
	return false
}

// overdue is due for the end of a time-out, which allows for late nodes on so many hops (S22).
func (m *localMember) overdue(t time.Time, hops int) bool {
	if !m.due(t) {
		return false
	}

	left := time.Until(t) + m.set.manager.late.Allow(0, hops)
	return left <= 0 || m.due(time.Now().Add(min(left, late.Recheck)))
}

func (m *localMember) isLeaving() bool { return !m.leaving.IsZero() }

func (m *localMember) checkLeaving() {
	if !m.isLeaving() && (m.worker.ctx.Err() != nil || m.slot.Context().Err() != nil) {
		m.leaving = time.Now()
		m.markParts()
	}

	if m.isLeaving() && !m.hurry {
		stays := func(other record.Member) bool { return !m.drained[other.Node] }
		if !m.anyOther(stays) || m.due(m.leaving.Add(successorPatience)) {
			m.hurry = true
			m.markParts()
		}
	}
}

func (m *localMember) wantsShards(w record.Member) bool { return w.Count == m.set.count && !w.Leaving }

// isDrained reports whether a drain keeps shards from this worker.
func (m *localMember) isDrained() bool { return m.refusesShards }

// standingOf returns how the planner treats a worker. A drain waits while the other workers fail:
// the worker keeps its shards, lends them for trials, and takes them back.
func (m *localMember) standingOf(w record.Member) record.Standing {
	switch {
	case m.drained[w.Node] && !(m.drainWaits && w.Serves && w.Compares && !w.Failing):
		return record.Drained
	case m.unreachable[w.Node]:
		return record.Unreachable
	case w.Failing:
		return record.Failing
	case w.Untried:
		return record.Untried
	}
	return record.Good
}

// readDrained brings the drained nodes up to date.
func (m *localMember) readDrained() {
	m.replica.View(func(machine *state.Machine) { m.drained = drainedNodes(machine) })
	m.updateStandings()
}

// updateStandings follows a change of what standingOf depends on.
func (m *localMember) updateStandings() {
	others := make(map[record.Standing]bool)
	for _, w := range m.members {
		if m.wantsShards(w) && !m.drained[w.Node] {
			others[m.standingOf(w)] = true
		}
	}
	m.drainWaits = len(others) > 0 && !others[record.Good] && m.members[0].Compares

	refuses := slices.ContainsFunc(m.members, func(w record.Member) bool { return w.ID == m.id && m.standingOf(w) == record.Drained })
	if refuses != m.refusesShards {
		m.refusesShards = refuses
		m.markParts()
	}

	m.planner.settled = false
	m.progress.invalidate()
}

func (m *localMember) maxMoves() int {
	if m.set.maxMoves > 0 {
		return m.set.maxMoves
	}
	return max(m.set.count/max(len(m.members), 1)/16, 1)
}

func (m *localMember) markParts() {
	for index := range m.parts {
		m.mailbox.mark(index)
	}
}

// readGroup brings the members and the plan up to date.
func (m *localMember) readGroup() {
	var slots []*state.Slot
	var lost []string
	m.replica.View(func(machine *state.Machine) {
		q, _ := machine.Queue(statepb.QueueName_GROUP, m.set.group)
		if q.Revision == m.groupRevision {
			return
		}

		m.groupRevision, slots = q.Revision, slices.Clone(q.Slots)
		for _, w := range m.members {
			if _, open := machine.Session(w.Session); !open && !w.Leaving {
				lost = append(lost, w.Node)
			} else if _, stays := q.Find(w.ID); !stays {
				m.left[w.ID] = true
			}
		}
	})
	if len(slots) == 0 {
		return
	}

	for _, node := range lost {
		m.flaps.Add(node, time.Now())
	}
	m.setMembers(slots)

	if first := slots[0]; first.Revision != m.planRevision {
		m.planRevision = first.Revision
		if p := record.DecodePlan(first, m.set.count); p != nil && (m.plan == nil || p.Revision != m.plan.Revision) {
			m.adopt(p)
		}
	}
}

func (m *localMember) setMembers(slots []*state.Slot) {
	before := make(map[uint64]record.Member, len(m.members))
	for _, w := range m.members {
		before[w.ID] = w
	}

	m.members = nil
	var records []record.Worker
	for _, slot := range slots {
		w, known := before[slot.Token]
		if !known {
			w = record.Member{ID: slot.Token, Session: slot.Session, Seen: time.Now()}
		}
		if w.Revision != slot.Revision {
			w.Worker, w.Revision = record.DecodeWorker(slot), slot.Revision
		}
		m.members = append(m.members, w)
		if w.Count == m.set.count {
			records = append(records, w.Worker)
			if w.Loads || w.Handles {
				m.past.loaded.Store(true)
			}
		}
	}

	m.noteUnreachable(rules.UnreachableNodes(records))
	m.probeTargets = rules.ProbeTargets(m.set.manager.queues.Name(), records)
	m.updateStandings()
	m.checkCount()
}

// adopt makes p the plan that this worker follows.
func (m *localMember) adopt(p *record.Plan) {
	m.plan, m.planned, m.changed, m.impatient = p, time.Now(), time.Now(), false
	m.remembered, m.shares = p, p.Shares()
	m.chooseTrial()

	planned := p.WorkerIDs()
	maps.DeleteFunc(m.left, func(id uint64, _ bool) bool { return !planned[id] })

	for index := range m.set.count {
		if owner, successor := p.Of(index); owner == m.id || successor == m.id || m.parts[index] != nil {
			m.mailbox.mark(index)
		}
	}

	if p.Revision >= m.id && p.Moves > 0 { // otherwise it is older than this worker, or changes no owner
		m.set.manager.timeline.Add(timeline.Event{
			Kind:  timeline.Shards,
			Text:  fmt.Sprintf("shards %s: new owners for %d of %d, on %s", m.set.name, p.Moves, m.set.count, phrase.Count(len(p.WorkerIDs()), "worker")),
			Cause: p.Cause,
			ID:    fmt.Sprint("plan ", p.Revision),
		})
	}
}

// command is a call to the cluster that runs in the background.
type command struct {
	done chan struct{} // closed when the next fields are set
	slot *queue.Slot   // of entering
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
