package consensus

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/ticker"
	"github.com/kith-go/kith/internal/wakeup"
)

// retryTicks is the shortest time before most things without an answer are sent again: one second.
const retryTicks = 20

// loop processes the inbox whenever there is work.
func (m *member) loop() {
	ticks, step := make(chan struct{}, 1), m.timing.step()
	m.wg.Go(func() {
		ticker.Run(m.ctx, step, func() {
			if !m.processIfFree(true) { // on an idle node, no second goroutine wakes
				wakeup.Signal(ticks)
			}
		})
	})

	defer m.proposeNext.Stop()
	defer m.stop()
	for {
		tick := false
		select {
		case <-m.ctx.Done():
		case <-ticks:
			tick = true
		case <-m.proposeNext.C:
		case <-m.inbox.ready:
		}
		runtime.Gosched() // callers that were just answered may propose again
		m.raftMu <- struct{}{}
		if m.ctx.Err() != nil {
			return // and keep raftMu locked
		}

		// Select chooses at random. With a slow disk, ticks would lose against work for seconds, and
		// paced nodes get their entries and renewals only then.
		select {
		case <-ticks:
			tick = true
		default:
		}
		m.process(tick)
		<-m.raftMu
	}
}

// pass implements driver.
func (m *member) pass(tick bool) {
	switch {
	case !tick:
	case m.timing.tickIsDue(time.Now()):
		m.onTick()
	default: // a step between two ticks
		m.tickRaft()
		m.ifLeading((*leader).expireSessions)
	}

	w := m.inbox.take()
	for _, fn := range w.calls {
		fn()
	}
	for _, msg := range w.messages {
		m.step(msg)
	}

	m.announceInterests(m.canPropose())
	m.proposeBatches(w.batches)

	for m.startReads(); m.ctx.Err() == nil && m.node.HasReady(); m.startReads() {
		if err := m.handle(m.node.Ready()); err != nil {
			m.fail(err)
			return
		}
		m.noteRun()
	}

	m.store.snapshots.received = nil // raft has installed or ignored it
	m.finishReads()

	if l := m.leader; l != nil {
		l.sendCommits()
		l.schedulePropose()
	}
}

// stop ends all calls in progress.
func (m *member) stop() {
	if context.Cause(m.ctx) == outcome.ErrClosed {
		m.saveHardState() // otherwise the commit index is learned again, as after a crash
	}
	m.endCalls()
	m.publish()
}

func (m *member) onTick() {
	m.tick++
	m.warnNoLeader()
	m.tickRaft()
	m.timing.forgetSlowWrite(m.tick)
	if m.lead != m.id { // what a leader has put into its log needs no repetition
		m.proposals.RetryOverdue(m.tick)
	}
	if m.lead != raft.None {
		m.detector.probeLost(false)
	}

	m.checkWrites(m.checkCommits())
	m.checkLinks()
	m.checkPipes()
	m.served.checkObservers()
	m.ifLeading((*leader).onTick)
	m.saveHardState()
	m.publish()
}

// step passes a message of another member to raft.
func (m *member) step(msg *pb.Message) {
	from := m.peer(msg.GetFrom())
	if from == nil {
		return // it has left the cluster since
	}

	from.link.heard = m.links.now
	if index := m.store.contradicts(msg); index != 0 {
		m.store.diverge(msg.GetFrom(), fmt.Sprintf("it has another entry at index %d", index))
	}
	if m.ctx.Err() != nil {
		return
	}

	m.checkDiscarded(msg)
	switch msg.GetType() {
	case pb.MsgHeartbeat:
		m.noteHeartbeat(from)
		if msg.GetTerm() >= m.term {
			if msg.GetCommit() > m.store.lastIndex() {
				return // the log was truncated since the message was checked
			}
			m.lostClaims = lostClaims{}
		}
	case pb.MsgReadIndex:
		// Before it has committed in its own term a leader does not know what is committed. Raft
		// delays such requests itself, except those to a single voter (S10). The other node asks
		// again.
		if !m.isEstablishedLeader() {
			return
		}
	case pb.MsgSnap:
		if s := m.store.snapshots.received; s == nil || s.Index() != msg.GetSnapshot().GetMetadata().GetIndex() {
			return
		}
	case pb.MsgAppResp:
		// This answers a message of a former term. If this node leads again, raft would conclude
		// that the member has no log, and send a snapshot.
		if msg.GetIndex() == 0 && !msg.GetReject() && msg.GetTerm() == m.term {
			return
		}
		m.ifLeading(func(l *leader) { l.allowResend(msg.GetFrom()) })
	case pb.MsgTimeoutNow:
		m.history.lost = m.name(msg.GetFrom()) + " has handed leadership over"
	}

	m.measure(msg)
	if err := m.node.Step(msg); err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		m.log.Debug("raft refused a message", "type", msg.GetType(), "from", from.GetName(), "error", err)
	}
	m.takeCommitHint(msg)
}

// handle does what raft asks for. Acknowledgements and votes are sent after the log is on disk, and
// entries are applied after that.
func (m *member) handle(rd raft.Ready) error {
	m.followLeader(rd)
	m.limits.update(m.term, m.lead, m.store.lastIndex(), rd)
	// A new configuration must be on disk before any member acts on it: after a power loss, members
	// that have left cannot vote.
	changed := slices.ContainsFunc(rd.CommittedEntries, isConfChange)
	if rd.MustSync = rd.MustSync || changed; changed {
		if err := m.persist(rd); err != nil {
			return err
		}
	}

	m.sendBeforeSync(rd.Messages)
	m.confirmReads(rd.ReadStates)
	m.finishReads() // reads and renewals do not wait for this node's disk
	if !changed {
		if err := m.persist(rd); err != nil {
			return err
		}
	}

	m.sendAfterSync(rd.Messages)
	if err := m.apply(rd.CommittedEntries); err != nil {
		return err
	}
	m.node.Advance(rd)
	m.finishReads()
	m.maybeSnapshot()
	m.maybeTrimLog()
	return nil
}

// followLeader updates what depends on the term and the leader.
func (m *member) followLeader(rd raft.Ready) {
	term, lead := m.term, m.lead
	if rd.HardState != nil {
		term = rd.HardState.GetTerm()
	}

	if rd.SoftState != nil {
		lead = rd.SoftState.Lead
	}
	if term == m.term && lead == m.lead {
		return
	}

	if lead == raft.None && m.lead != raft.None {
		m.timing.since = m.tick
	}
	m.setLeader(term, lead)

	m.ifLeading((*leader).resign)
	m.leader = nil
	if lead == m.id {
		m.leader = newLeader(m)
		m.leader.judge()
	}

	m.announced, m.memberList = announced{}, nil
	m.markUrgent()
	m.served.sendViews()
	if lead == raft.None {
		m.log.Info("no leader", "term", term)
		m.recordLoss()
	} else {
		m.log.Info("leader", "term", term, "leader", m.name(lead), "self", lead == m.id)
		m.recordLeader()
		m.campaign.stop()
		m.detector.probeLost(true)
		m.inbox.wake()
	}
	m.publish()
}

// persist writes to the log what must be there before anything else happens. Every hard state is
// written (S4). One that only changes the commit index needs no sync: it is written with the next
// entries or at the next tick, and learned again after a crash.
func (m *member) persist(rd raft.Ready) error {
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := m.installSnapshot(rd); err != nil {
			return err
		}
	}
	if rd.HardState != nil {
		m.store.hard, m.store.hardUnsaved = rd.HardState, true
	}
	if len(rd.Entries) > 0 || rd.MustSync {
		if err := m.write(rd.Entries, rd.MustSync); err != nil {
			return err
		}
	}
	return m.store.storage.Append(rd.Entries)
}

// write appends to the log on disk, and measures how long a sync takes.
func (m *member) write(entries []*pb.Entry, sync bool) error {
	began := m.clock()
	m.writing.Store(true)
	waited, err := m.store.write(entries, sync)
	m.writing.Store(false)

	switch {
	case waited: // a disk that was full is not slow: elections can be fast again
		m.timing.since = m.tick
	case sync && m.store.wal != nil:
		m.timing.synced(m.clock() - began)
		m.adaptWindows(entries, m.clock()-began)
	}
	return err
}

func (m *member) saveHardState() {
	if m.store.hardUnsaved {
		if err := m.write(nil, false); err != nil {
			m.fail(err)
		}
	}
}
