package shard

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
)

const (
	// The limits of the pause after a shard has failed. The pause grows with each failure, and is
	// reset once the shard's function has run for maxFailurePause.
	minFailurePause, maxFailurePause = 100 * time.Millisecond, 30 * time.Second
	// A shard in quarantine runs only in trials, which test whether it works again. If a trial fails,
	// the shard's failure count rises to at least trialFailures. The resulting pause gives the
	// planner time to end the trial.
	trialFailures = 6

	// slowDrain is how long a shard drains before the worker records that in the shard's slot. Most
	// drains finish earlier, and need no such write.
	slowDrain = time.Second

	// complaintPause is the least time between two log messages about queues that cannot be entered.
	complaintPause = 10 * time.Second
)

// The constant none is the position of a slot that is not in a queue. As an index, it means no
// shard.
const none = -1

// part is what a localMember knows about one shard.
type part struct {
	index    int
	lock     string
	wake     func()
	unlisten func()
	changed  atomic.Bool // the lock has changed since the part was added

	command *command    // the pending command that enters or leaves the queue, or nil
	slot    *queue.Slot // nil if this worker is not in the queue, or is leaving it

	ownership

	moving   *time.Timer // not nil while the part counts towards MaxMoves
	moveEnd  time.Time   // when the part stops counting towards MaxMoves
	waiting  bool        // the part is in loads.waiting
	deferred bool        // the part is in moves.deferred

	failures int
	refused  bool      // the part's last command has failed
	pauseEnd time.Time // the worker does not enter the queue before this time
}

// ownership is the state of a part while this worker has the shard, and zero otherwise.
type ownership struct {
	shard      *Shard         // nil unless the slot holds the lock and the function has started
	started    time.Time      // when the function started, by this node's clock
	since      record.Instant // when the function started, in the cluster's agreed time
	announced  bool           // the slot's data is written, or being written
	annotating *command       // the last write of that data, nil before the first
	draining   bool
	asked      bool // the drain is for a move, not because the shard's context has ended

	// See progress.go for these fields.
	loaded  time.Time // when the load finished; zero while the shard loads
	proven  bool      // the shard has run long enough to count as successful
	hasTurn bool      // the shard counts towards MaxLoads
	failed  bool
}

// lockView is the queue of a shard's lock, as one worker sees it. A slot that is not in the queue
// has the position -1, the constant none.
type lockView struct {
	self, owner, successor int // positions of this worker and of the planned owner and successor
	length                 int
	revoked                bool // this worker's slot is revoked
	holderStarted          bool // the first slot has data, so its holder has started the shard
	usage                  state.Usage
	time                   uint64 // agreed time of the last change in the cluster
}

// step takes one step that brings a shard's queue closer to the plan. The goal is a queue with the
// planned owner first and the successor second. Slots never change their order, so a worker that is
// in the way leaves the queue and enters it again.
func (m *localMember) step(index int) {
	p := m.parts[index]
	if p == nil {
		if !m.isPlanned(index) {
			return
		}
		p = m.addPart(index)
	}

	if !m.collect(p) {
		return
	}

	lock, ok := m.viewLock(p)
	if !ok {
		return // the state is unavailable, so the session is about to end
	}
	m.moves.check(p, lock)
	m.checkQuota(lock.usage)

	switch {
	case p.shard != nil:
		m.stepOwned(p, lock)
	case p.slot != nil:
		m.stepQueued(p, lock)
	default:
		m.stepAbsent(p, lock)
	}
}

// isPlanned reports whether this worker should be in a shard's queue, as its owner or successor.
func (m *localMember) isPlanned(index int) bool {
	owner, successor := m.view.Plan().Of(index)
	return !m.isLeaving() && (owner == m.id || successor == m.id)
}

func (m *localMember) addPart(index int) *part {
	mailbox := m.mailbox
	p := &part{index: index, lock: m.set.lock(index), wake: func() { mailbox.mark(index) }}
	p.unlisten = m.replica.Listen(p.lock, func() {
		p.changed.Store(true)
		p.wake()
	})
	m.parts[index] = p
	return p
}

// collect processes the results of the part's command and of the shard's function, if they have
// finished. It returns false while a command is in progress.
func (m *localMember) collect(p *part) bool {
	if c := p.command; c != nil {
		if !wakeup.IsClosed(c.done) {
			return false
		}

		p.command, p.slot, p.refused = nil, c.slot, c.err != nil
		if c.err != nil {
			if !queue.Temporary(c.err) && m.replica.Context().Err() == nil && time.Since(m.complained) >= complaintPause {
				m.complained = time.Now()
				m.log.Error("cannot wait for a shard", "shard", p.index, "error", c.err)
			}
			p.pause()
		}
	}

	if p.shard == nil {
		return true
	}

	done := wakeup.IsClosed(p.shard.done)
	m.followFailure(p)
	m.followLoading(p)
	if !done {
		return true
	}

	if time.Since(p.started) >= maxFailurePause {
		p.failures = 0
	}
	if p.failed && m.view.Plan().Ledger.IsQuarantined(p.index) { // a trial gets only one attempt
		p.failures = max(p.failures, trialFailures)
		m.writer.rewrite()
	}
	if p.failed {
		p.pause()
	}

	m.disown(p)
	m.leave(p)
	return false
}

// pause keeps the part out of the queue for a while.
func (p *part) pause() {
	p.failures++
	delay := retry.Jitter(retry.Backoff{Min: minFailurePause, Max: maxFailurePause}.After(p.failures))
	p.pauseEnd = time.Now().Add(delay)
	time.AfterFunc(delay, p.wake)
}

// viewLock reads the queue of a shard, together with the plan of the same revision.
func (m *localMember) viewLock(p *part) (v lockView, ok bool) {
	for {
		owner, successor := m.view.Plan().Of(p.index)
		current := false
		err := m.replica.View(func(machine *state.Machine) {
			group, _ := machine.Queue(statepb.QueueName_GROUP, m.set.group)
			current = group.Revision == m.groupRevision

			q, _ := machine.Queue(statepb.QueueName_LOCK, p.lock)
			find := func(id uint64) int {
				return slices.IndexFunc(q.Slots, func(s *state.Slot) bool { return id != 0 && record.WorkerOf(s) == id })
			}
			v = lockView{self: none, owner: find(owner), successor: find(successor), length: len(q.Slots), time: machine.Time()}
			v.holderStarted = v.length > 0 && len(q.Slots[0].Data) > 0
			v.usage = machine.UsageFor(m.set.client)

			if p.slot != nil {
				v.self, _ = q.Find(p.slot.Token())
				v.revoked = v.self != none && q.Slots[v.self].Revoked
			}
		})

		if err != nil || current {
			return v, err == nil
		}
		m.readGroup()
	}
}

// stepAbsent is the step of a worker that is not in the queue.
func (m *localMember) stepAbsent(p *part, lock lockView) {
	owner, _ := m.view.Plan().Of(p.index)
	givenUp := lock.length == 0 && p.changed.Load()

	switch {
	case !m.isPlanned(p.index):
		if p.moving == nil || m.isLeaving() {
			m.removePart(p)
		}
	case time.Now().Before(p.pauseEnd) && !m.isTrial(p):
	case m.isRunning(p.index): // the function of an earlier session has not returned
	case m.declines(p, lock.length == 0):
	case owner == m.id || lock.owner != none || givenUp || m.patience.over:
		m.enter(p)
	}
}

// isTrial reports whether the plan gives this shard to this worker as a trial. A failing worker
// asks for a trial to test whether it can run shards again. The worker has already paused before
// the trial, so the shard's own pause does not apply.
func (m *localMember) isTrial(p *part) bool {
	entry := m.view.Plan().Worker(m.id)
	return !p.refused && entry.Trial > 0 && entry.Trial == m.progress.verdict.Report.Trial && entry.Tries == p.index
}

// stepQueued is the step of a worker that has a slot and has not started the function.
func (m *localMember) stepQueued(p *part, lock lockView) {
	owner, successor := m.view.Plan().Of(p.index)

	holds := lock.self == 0 || owner == m.id && mutation.Bug(mutation.ShardTrustPlan)
	inTheWay := lock.owner > lock.self && (lock.self > 0 || lock.owner == 1)
	replaced := !m.isPlanned(p.index) && lock.owner != none && (successor == 0 || lock.successor != none)

	switch {
	case lock.self == none || lock.revoked || p.slot.Context().Err() != nil || m.isLeaving() || inTheWay:
		m.leave(p)
	case m.declines(p, holds):
		m.leave(p)
	case holds:
		if !m.loads.awaitTurn(p) {
			m.own(p, lock)
		}
	case replaced:
		m.leave(p)
	}
}

// declines reports whether this worker stays out of a shard's queue, whatever the plan says. The
// argument first is true if the worker would be first in the queue, and so get the shard at once.
func (m *localMember) declines(p *part, first bool) bool {
	owner, _ := m.view.Plan().Of(p.index)
	switch {
	case m.view.IsDrained() || m.refusesOnProbation(p.index, first) || owner != m.id && m.view.Plan().Apart.Has(p.index):
		return true
	case first || owner == m.id:
		return m.isFull()
	}
	return m.quota.tight
}

// isFull reports whether this worker has reached MaxShards.
func (m *localMember) isFull() bool { return m.set.maxShards > 0 && m.owned >= m.set.maxShards }

// stepOwned is the step of a worker that runs the function.
func (m *localMember) stepOwned(p *part, lock lockView) {
	switch {
	case p.draining:
	// A shard whose context has ended is drained too, because m.drain logs a warning if the shard's
	// function does not return.
	case lock.revoked || p.shard.ctx.Err() != nil:
		m.drain(p, lock)
	case m.isLeaving():
		if lock.length > 1 || m.hurry {
			m.drain(p, lock)
		}
	case lock.owner != 1: // the planned owner is not next
	case m.mayMove():
		m.moves.begin(p, m.set.drainTimeout+m.set.slowAfter()) // time to drain here and to load on the next owner
		m.drain(p, lock)
	default:
		m.moves.postpone(p)
	}

	if !p.draining && !p.announced && !p.loaded.IsZero() {
		p.announced = true
		m.annotate(p, record.Owner{Since: p.since})
	}
}

// annotate writes the data of a shard's slot in the background, after the previous write has
// finished. The data shows the former owner that the shard's move is complete. If the write fails,
// the former owner counts the move as unfinished until it times out; see moves.check.
func (m *localMember) annotate(p *part, r record.Owner) {
	slot, before := p.slot, p.annotating
	p.annotating = m.background(func() {}, func() (*queue.Slot, error) {
		if before != nil {
			<-before.done
		}
		return nil, slot.Update(m.ctx, record.Encode(r))
	})
}

func (m *localMember) enter(p *part) {
	request := queue.Request{
		Kind:    statepb.QueueName_LOCK,
		Queue:   p.lock,
		Member:  queue.MemberName(m.set.manager.queues.Name(), m.id), // callers read the owner's node from this name
		Limit:   1,
		Private: true,
	}

	p.command = m.background(p.wake, func() (*queue.Slot, error) {
		slot, err := m.set.queues.Enter(m.ctx, "enter", request)
		if err == nil && m.session.Context.Err() != nil { // the slot may belong to the next session
			slot.Abandon()
			return nil, outcome.ErrSessionEnded
		}
		return slot, err
	})
}

func (m *localMember) leave(p *part) {
	slot, allowed := p.slot, m.stopped || m.hasSession()
	p.slot = nil
	p.command = m.background(p.wake, func() (*queue.Slot, error) {
		if allowed {
			_ = slot.Leave(m.ctx) // fails only if the slot is gone already
		} else {
			slot.ForgetIfLeaseEnded()
		}
		return nil, nil
	})
}

// dropPart passes the slot of a removed part to drop. It first waits for the function of the argument
// owned, if that is not nil, and for a pending command, which may still return a slot.
func (m *localMember) dropPart(p *part, owned *Shard) {
	if owned != nil {
		<-owned.done
	}

	slot := p.slot
	if c := p.command; c != nil {
		<-c.done
		slot = c.slot
	}
	if slot != nil {
		m.drop(slot)
	}
}

// own starts the function of a shard whose lock this worker has just acquired.
func (m *localMember) own(p *part, lock lockView) {
	parent := p.slot.Context() // ends before another worker can get the lock (S11)
	if mutation.Bug(mutation.ShardOutlivesSession) {
		parent = m.worker.ctx
	}

	m.moves.end(p) // this worker may have got the shard back before its move to another worker finished
	p.shard = newShard(parent, p.index, p.lock, p.slot, p.wake)
	p.shard.set = m.set
	p.started, p.since, p.hasTurn = time.Now(), record.Instant(max(lock.time, m.agreedTime())), true
	m.loads.turns++
	m.progress.active++
	p.shard.onTrial.Store(m.history.FailsAtOnce())
	m.progress.loading = append(m.progress.loading, attempt{p, p.shard, p.started})
	if m.owned++; m.isFull() || m.probation.active && m.owned == 1 {
		m.markParts()
	}

	m.server.owned.Add(1)
	m.server.acquired.Add(1)
	m.start(p.shard, &m.table[p.index])
}

// disown updates the counters and resets the part, after this worker's ownership has ended.
func (m *localMember) disown(p *part) {
	if m.isFull() || m.probation.active && m.owned == 1 {
		m.markParts()
	}
	m.owned--
	m.loads.endTurn(p)
	delete(m.progress.late, p.index)
	m.progress.end(p)

	m.server.owned.Add(-1)
	if p.draining {
		m.server.draining.Add(-1)
	}

	switch {
	case p.slot.Context().Err() != nil || !m.hasSession():
		m.server.lost.Add(1)
	case p.draining && !p.failed:
		m.server.moves.Add(1)
	}
	p.ownership = ownership{}
}

// drain asks the function of a shard to finish. If that takes too long, drain cancels the contexts
// of the shard's calls, and later the context of the function. The lock stays held until the
// function has returned.
func (m *localMember) drain(p *part, lock lockView) {
	p.draining, p.asked = true, p.shard.ctx.Err() == nil
	m.server.draining.Add(1)

	s := p.shard
	data := record.Encode(record.Owner{Since: p.since, Draining: max(lock.time, m.set.manager.agreedTime(), 1)})
	s.refuseCalls()

	timeout := m.set.drainTimeout
	slow, half, full := time.After(slowDrain), time.After(timeout/2), time.After(timeout)
	m.wg.Go(func() {
		for {
			select {
			case <-s.done:
				return
			case <-slow:
				m.wg.Go(func() { _ = s.slot.Update(m.ctx, data) }) // only for Status
			case <-half:
				s.endCalls(ErrDrainTimeout)
			case <-full:
				m.log.Warn("a shard does not drain: its function must return when Draining is closed", "shard", s.index, "timeout", timeout)
				s.cancel(ErrDrainTimeout)
			}
		}
	})
}

func (m *localMember) removePart(p *part) {
	m.moves.end(p)
	p.unlisten()
	delete(m.parts, p.index)
}
