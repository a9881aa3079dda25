package shard

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

const (
	minWritePause, maxWritePause = 100 * time.Millisecond, 10 * time.Second

	// The least time between two writes of a worker's record, and if only the details of errors have
	// changed. All workers read each write.
	recordPause, errorPause = 50 * time.Millisecond, 10 * time.Second
)

// planner is the state of a localMember that concerns its slot in the group: its own record and, if
// it is the first worker, the plan. Only the owner of a slot writes it, under the slot's token, so
// a planner that has lost its session changes nothing.
type planner struct {
	settled bool               // the plan is up to date with the members
	basis   []plan.Candidate   // what the last plan was made from
	made    time.Time          // when
	verdict rules.ShardVerdict // likewise
	blocked string             // why it gives shards no owner

	zonesChecked time.Time // see watchZones

	// What the slot has, or is getting. The record is zero if that is unknown.
	record  record.Worker
	plan    *record.Plan
	written time.Time

	writing  *command // nil if there is none
	size     int      // of its data
	failures int
	pauseEnd time.Time // it writes nothing before

	refusal    string    // why the cluster has refused the plan
	refusalEnd time.Time // it writes no plan before
}

// publish updates this worker's slot if it has something to report, or must write a plan.
func (m *localMember) publish() {
	w := &m.planner
	if c := w.writing; c != nil && isClosed(c.done) {
		m.finishWrite(c.err)
	}

	if w.writing != nil || !m.due(w.pauseEnd) {
		return
	}

	p := w.plan
	if m.isPlanner() && (!w.settled || m.ledgerIsDue()) && m.due(w.refusalEnd) {
		w.refusal = ""
		p, w.settled = m.nextPlan()
		m.ledgerIsDue()   // sets the timer
		m.checkProgress() // likewise
	}

	r := m.record()
	r.Apart = p != nil && p.Apart != nil
	if p.ID() == w.plan.ID() && !m.isDue(r) {
		return
	}

	data, isNew := record.EncodeWorker(r, p), p.ID() != w.plan.ID()
	w.record, w.plan, w.written, w.size = r, p, time.Now(), len(data)
	w.writing = m.background(m.mailbox.signal, func() (*queue.Slot, error) {
		if isNew {
			m.save(m.slot.Context(), p)
		}
		return nil, m.slot.Update(m.ctx, data)
	})
}

func (m *localMember) isPlanner() bool { return len(m.members) > 0 && m.members[0].ID == m.id }

// record returns what this worker has to report.
func (m *localMember) record() record.Worker {
	r, g := m.firstRecord(), &m.progress
	r.FailureReport = g.verdict.Report
	r.Serves, r.Handles, r.Load, r.Late = g.proven > 0, g.handles, loadSeconds(g.slowest), len(g.late) > 0
	r.Loads, r.Untried = r.Serves && m.past.loaded.Load(), m.probation.untried
	r.Unreached, r.Isolated = m.prober.Report()
	if r.Blocked = m.planner.refusal; r.Blocked == "" {
		r.Blocked = m.planner.blocked
	}

	if m.terse && r.Error != "" {
		r.Error, r.Recent = "see the log: the error exceeds the limit value_bytes", nil
	}

	oldPlanner := len(m.members) > 0 && !m.members[0].Reports
	aside := m.isDrained() || m.unreachable[r.Node] || r.Failing && r.Trial == 0 && m.history.HasPaused()
	r.Stays = oldPlanner && aside && !m.isLeaving()
	r.Leaving = r.Stays || m.isLeaving()
	return r
}

// isDue reports whether record differs from that in the slot, and may be written now.
func (m *localMember) isDue(r record.Worker) bool {
	stored := m.planner.record
	if r.Leaving != stored.Leaving || r.Stays != stored.Stays {
		return true
	}
	if m.isLeaving() { // the rest no longer matters
		return false
	}

	if bytes.Equal(record.Encode(r), record.Encode(stored)) {
		return false
	}

	r.Error, r.Recent = stored.Error, stored.Recent
	if bytes.Equal(record.Encode(r), record.Encode(stored)) {
		return m.due(m.planner.written.Add(errorPause))
	}
	return m.due(m.planner.written.Add(recordPause))
}

func (m *localMember) finishWrite(err error) {
	w := &m.planner
	w.writing = nil
	if err == nil {
		if w.refusal == "" {
			w.failures = 0
		}
		m.readGroup() // it has what was written
		return
	}

	if !queue.Temporary(err) && m.slot.Context().Err() == nil {
		m.log.Error("cannot write the plan of shards", "error", err)
	}

	m.terse = m.terse || w.record.Error != "" && errors.Is(err, outcome.ErrTooLarge)
	next := planner{failures: w.failures + 1} // write everything again
	retryAt := time.Now().Add(retry.Backoff{Min: minWritePause, Max: maxWritePause}.After(next.failures))
	if w.plan != nil && errors.Is(err, outcome.ErrTooLarge) { // meanwhile the record alone says so
		next.refusal = fmt.Sprintf("the plan exceeds the limit value_bytes: %s", raiseValueLimit(w.size))
		next.refusalEnd = retryAt
	} else {
		next.pauseEnd = retryAt
	}
	*w = next
}

// firstRecord returns the record with which the worker joins.
func (w *worker) firstRecord() record.Worker {
	s := w.set
	r := record.Worker{
		Node:     s.manager.queues.Name(),
		Count:    s.count,
		Weight:   s.weight,
		Reports:  true,
		Max:      min(s.maxShards, MaxCount),
		Min:      s.minWorkers,
		Compares: true,
		Run:      w.firstID,
		Absent:   w.absent,
		Resumes:  w.past.interrupted.Load(),
	}
	if s.client {
		r.Client = s.queues.Name()
	}
	return r
}
