package consensus

import (
	"cmp"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/links"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// A node can be connected and still not work: its disk hangs, entries arrive more
// slowly than they are written, or its proposals are lost. This file finds that out without the
// Raft loop. The status then says so. Package session decides what that means for sessions.

// noteReport takes what any voter's report says about the log. It does not need raftMu.
func (c *core) noteReport(r links.Report) {
	c.backlog.Add(r.Committed, c.clock(), c.lastApplied.Load())
	if r.Overloaded {
		c.overloadedUntil.Store(int64(c.clock() + timeouts.Stuck))
	}
}

// lags reports whether entries take more than a second to reach this node.
func (c *core) lags() bool { return c.backlog.Age(c.lastApplied.Load(), c.clock()) > time.Second }

// noteAdvance notes that the Raft loop has applied entries, or has seen their bytes arrive.
func (c *core) noteAdvance() { c.advanced.Store(int64(time.Since(c.created))) }

// isStuck reports whether the disk hangs, or committed entries are missing and none arrive.
func (c *core) isStuck() bool {
	unchanged := time.Since(c.created) - time.Duration(c.advanced.Load())
	return c.outlasts(c.driver.diskBusy(), timeouts.Stale) ||
		min(unchanged, c.backlog.Age(c.lastApplied.Load(), c.clock())) >= c.allowWrite(timeouts.Stale)
}

// checkWrites notes how long this node's writes are overdue. commitWait is how long it has led with
// pending entries and committed none. It is called on each tick.
func (c *core) checkWrites(commitWait time.Duration) {
	// By the clock: a busy process misses ticks.
	wait := time.Duration(c.proposals.Overdue(uint64(c.clock()/timeouts.Tick))) * timeouts.Tick
	if commitWait > timeouts.Stuck {
		wait = max(wait, commitWait)
	}
	if c.lead == raft.None || wait < c.allowWrite(timeouts.Stuck) {
		wait = 0
	}
	c.writeWait.Store(int64(wait))
	c.noteReport(links.Report{Overloaded: c.proposals.IsOverloaded(c.allowWrite(timeouts.Stale))})
}

func (c *core) writesOverdue() bool { return c.writeWait.Load() > 0 }

// checkCommits returns how long this node has led with pending entries that did not advance. If
// they advance and yet wait long, it notes an overload. It is called on each tick.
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

// renewsBehindWrites reports whether renewals take the connection of proposals. If that does not
// deliver, the node cannot release its locks, so its sessions must end.
func (c *core) renewsBehindWrites() bool {
	return (c.writesOverdue() || c.isolated.Load()) && !mutation.Bug(mutation.RenewWithoutWriting)
}

// isStranded reports whether this node has had no leader for longer than an election or a start
// takes.
func (c *core) isStranded() bool {
	patience := retryTicks
	if !c.HadLeader() {
		patience = 5 * retryTicks
	}
	return c.lead == raft.None && c.tick-c.leaderLost >= patience
}

// noteRun notes that the Raft loop has finished some work. Ticks alone do not show that: one pass
// can apply entries for seconds.
func (c *core) noteRun() { c.ran.Store(int64(time.Since(c.created))) }

// idle returns how long the Raft loop or the disk has finished nothing. It does not need raftMu.
func (c *core) idle() time.Duration {
	return max(time.Since(c.created)-time.Duration(c.ran.Load()), c.driver.diskBusy())
}

// isStalled reports whether that has lasted for a while. It does not need raftMu.
func (c *core) isStalled() bool { return c.outlasts(c.idle(), timeouts.Stale) }

// currentStatus returns the status of the last tick, corrected by what has not happened since.
func (c *core) currentStatus() Status {
	s := *c.status.Load()
	if c.ctx.Err() != nil {
		return s
	}

	s.Overloaded = int64(c.clock()) < c.overloadedUntil.Load()
	if !s.Overloaded || mutation.Bug(mutation.LoadIsFault) {
		s.WriteWait = time.Duration(c.writeWait.Load())
	}
	if behind := c.backlog.Age(c.lastApplied.Load(), c.clock()); behind >= c.allowWrite(timeouts.Stale) {
		s.Behind = behind
	}

	switch idle := c.idle(); {
	case c.outlasts(idle, timeouts.Stale) && !mutation.Bug(mutation.HideStall):
		s.State, s.Leader, s.Feeder, s.Stalled = "stalled", "", "", idle
		s.Problem = c.driver.describeStall(idle.Truncate(time.Second))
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

func describeIdleLoop(idle time.Duration) string {
	return fmt.Sprintf("the Raft loop has not run for %v: the process is overloaded or stuck", idle)
}
