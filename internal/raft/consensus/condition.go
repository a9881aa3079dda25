package consensus

import (
	"cmp"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/condition"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// This file gathers the facts for package condition, and puts its result into the status.

// ownAges returns only the facts for the symptoms Hung and Stalled. These are cheap enough to
// compute for each frame. It does not need raftMu.
func (c *core) ownAges() condition.Facts {
	return condition.Facts{
		Write: c.driver.diskBusy(),
		Loop:  time.Since(c.created) - time.Duration(c.ran.Load()),
		Own:   c.late.Peak(),
	}
}

// ages returns how long this node has been waiting for each event. It does not need raftMu.
func (c *core) ages() condition.Facts {
	f := c.ownAges()
	f.Missing = c.backlog.Age(c.lastApplied.Load(), c.clock())
	f.Arrival = time.Since(c.created) - time.Duration(c.advanced.Load())
	f.Unanswered = time.Duration(c.writeWait.Load())
	f.Leaderless, f.Starting = time.Duration(c.leaderless.Load()), !c.HadLeader()
	f.Hop, f.Repair = c.hop(), time.Duration(c.repair.Load())
	return f
}

// condition returns how this node is doing. It does not need raftMu.
func (c *core) condition() condition.Condition { return condition.Of(c.ages()) }

// noteLeaderless is called first on each tick.
func (c *core) noteLeaderless() {
	if c.lead == raft.None {
		c.leaderless.Store(int64(c.tick-c.leaderLost) * int64(timeouts.Tick))
	}
}

// noteRepair is called with each round of reports.
func (m *member) noteRepair() {
	var repair time.Duration
	if m.votes(m.id) {
		repair = m.sessions.Repair()
	}
	m.repair.Store(int64(repair))
}

// noteReport records what a voter's report says about the log. It does not need raftMu.
func (c *core) noteReport(r links.Report) {
	c.backlog.Add(r.Committed, c.clock(), c.lastApplied.Load())
	if r.Overloaded {
		c.overloadedUntil.Store(int64(c.clock() + timeouts.Stuck))
	}
}

// noteAdvance notes that the Raft loop has applied entries, or has seen their bytes arrive.
func (c *core) noteAdvance() { c.advanced.Store(int64(time.Since(c.created))) }

// checkWrites records how long this node's writes are overdue. commitWait is how long this node has
// led with pending entries without committing any. checkWrites is called on each tick.
func (c *core) checkWrites(commitWait time.Duration) {
	// Use the clock, because a busy process misses ticks.
	wait := time.Duration(c.proposals.Overdue(uint64(c.clock()/timeouts.Tick))) * timeouts.Tick
	if commitWait > timeouts.Stuck {
		wait = max(wait, commitWait)
	}
	if c.lead == raft.None {
		wait = 0
	}
	c.writeWait.Store(int64(wait))
	c.noteReport(links.Report{Overloaded: c.proposals.IsOverloaded(c.allowWrite(timeouts.Stale))})
}

// checkCommits returns how long this node has led without committing any of its pending entries. If
// entries are committed, but only after a long wait, it records an overload. It is called on each
// tick.
func (m *member) checkCommits() time.Duration {
	l, now := m.leader, m.now
	if l == nil {
		m.queued.Store(false)
		return 0
	}

	last := m.store.LastIndex()
	flowing := len(m.voters()) > 1 && m.links.IsMajority(m.links.Count(m.links.FlowsTo))
	if l.waitingAt != m.applied || m.applied == last || flowing {
		l.waitingAt, l.waitingSince = m.applied, now
	}
	wait := now - l.waitingSince

	l.proposed.Add(last, now, m.applied)
	oldest := max(l.queue.batches.Delay(time.Now()), l.proposed.Age(m.applied, now))
	stale := m.allowWrite(timeouts.Stale)
	m.queued.Store((oldest-wait >= stale || m.proposals.IsOverloaded(stale)) && wait < stale)
	m.noteReport(links.Report{Overloaded: m.queued.Load()})
	return wait
}

// renewsBehindWrites reports whether renewals are sent on the same connection as proposals. If that
// connection is stuck, the node cannot release its locks, so its sessions must end.
func (c *core) renewsBehindWrites() bool {
	return (c.condition().Has(condition.Overdue) || c.isolated.Load()) && !mutation.Bug(mutation.RenewWithoutWriting)
}

// noteRun notes that the Raft loop has finished some work. Ticks alone do not show that: one pass
// can apply entries for seconds.
func (c *core) noteRun() { c.ran.Store(int64(time.Since(c.created))) }

// currentStatus returns the status of the last tick, updated with any stall since then.
func (c *core) currentStatus() Status {
	s := *c.status.Load()
	if c.ctx.Err() != nil {
		return s
	}

	ages := c.ages()
	symptoms := condition.Of(ages)
	s.Overloaded = int64(c.clock()) < c.overloadedUntil.Load()
	if symptoms.Has(condition.Overdue) && (!s.Overloaded || mutation.Bug(mutation.LoadIsFault)) {
		s.WriteWait = ages.Unanswered
	}
	if symptoms.Has(condition.Behind) {
		s.Behind = ages.Missing
	}

	switch idle := max(ages.Loop, ages.Write); {
	case symptoms.Has(condition.Stalled) && !mutation.Bug(mutation.HideStall):
		s.State, s.Leader, s.Feeder, s.Stalled = "stalled", "", "", idle
		s.Problem = describeStall(c.driver.diskProblem(), ages.Write, idle.Truncate(time.Second))
	case s.Leader == "": // that explains the rest
	case s.Behind > 0:
		s.Problem = cmp.Or(s.Problem, fmt.Sprintf("this node is %v behind the leader %s: "+
			"its disk, or the link between them, is slower than the writers or loses packets",
			s.Behind.Truncate(time.Second), s.Leader))
	case s.WriteWait > 0:
		s.Problem = cmp.Or(s.Problem, fmt.Sprintf("the writes of this node are not committed: "+
			"they do not reach the leader %s, or its entries do not reach a majority", s.Leader))
	}
	return s
}

// describeStall explains why a node has finished no work for the time idle. shortage is the
// resource that its disk lacks, if any. write is how long the current write has taken.
func describeStall(shortage string, write, idle time.Duration) string {
	switch {
	case shortage != "":
		return shortage
	case write > 0:
		return fmt.Sprintf("a write or fsync of the log has not returned for %v: check the disk", idle)
	}
	return fmt.Sprintf("the Raft loop has not run for %v: the process is overloaded or stuck", idle)
}
