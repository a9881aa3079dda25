package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/base/ticker"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/condition"
	"github.com/kith-go/kith/internal/raft/consensus/election"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// retryTicks is timeouts.Retry in ticks.
const retryTicks = uint64(timeouts.Retry / timeouts.Tick)

// startLoop starts the ticks and two workers. Only one batch is written to the disk at a time, so
// one worker is always free for the inbox.
func (m *member) startLoop() {
	m.wg.Go(func() {
		ticker.Run(m.ctx, m.timer.Step(), func() {
			m.late.Queue(m.ctx)
			m.processTick()
		})
	})

	stop := sync.OnceFunc(m.stop)
	for range 2 {
		m.wg.Go(func() {
			for m.ctx.Err() == nil {
				m.work()
			}
			stop()
			m.writeBatches() // the changes of the last pass
		})
	}
}

// work waits for work and does it. A worker writes the batch of its own pass, which saves a wake-up
// on the path of each write.
func (m *member) work() {
	select {
	case <-m.ctx.Done():
		return
	case <-m.writeDue:
		m.writeBatches()
		return
	case <-m.proposeNext.C:
	case <-m.inbox.ready:
	}

	m.late.Yield() // callers that were just answered may propose again
	m.tryPass()
	m.writeBatches()
}

// pass implements driver.
func (m *member) pass(tick bool) {
	if m.halting {
		return
	}

	m.now = m.clock()
	m.hung = condition.Of(condition.Facts{Write: m.store.Busy(), Own: m.late.Peak()}).Has(condition.Hung)
	switch {
	case !tick, m.hung:
	case m.timer.TickIsDue(m.now):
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

	if err := m.advance(); err != nil {
		m.fail(err)
		return
	}

	m.snapshots.received = nil // raft has installed or ignored it
	m.finishReads()

	if l := m.leader; l != nil {
		l.sendCommits(len(m.results) > 0 && m.diskIsFast())
		l.schedulePropose()
	}
}

// advance does what raft asks for, until all remaining work waits for the disk or for other nodes.
func (m *member) advance() (err error) {
	for err == nil && m.takesPart() {
		m.startReads()
		if m.node.HasReady() { // first, because a snapshot replaces the entries to apply
			err = m.handle(m.node.Ready())
			continue
		}
		if m.commitReadIndex() {
			continue
		}

		switch started := m.startWrite(); {
		case started && m.writesFirst():
			m.postponed = true
			return nil
		case m.canApply():
			m.postponed = false
			m.delegateWrite() // applying can take long
			err = m.applyNext()
			m.noteRun()
		case m.timeoutNow != nil && len(m.unapplied) == 0:
			m.stepRaft(m.timeoutNow)
			m.timeoutNow = nil
		default:
			return nil
		}
	}
	return err
}

// stop ends all calls in progress. No pass follows it.
func (m *member) stop() {
	m.raftMu.Lock()
	defer m.raftMu.Unlock()

	m.proposeNext.Stop()
	m.endCalls()
	m.publish()
}

func (m *member) onTick() {
	m.tick++
	m.noteLeaderless()
	m.noteSoleVoter()
	m.warnNoLeader()
	m.tickRaft()
	if m.lead != m.id { // a leader's own proposals are in its log, and need no retry
		m.proposals.RetryOverdue(m.tick)
	}
	m.repeatCrashReports()

	m.checkWrites(m.checkCommits())
	m.updateDelays()
	m.checkLinks()
	m.checkPipes()
	m.served.checkObservers()
	m.checkSentinels()
	m.ifLeading((*leader).onTick)
	m.maybeSnapshot()
	m.store.SaveCommit()
	m.publish()
}

// step passes a message of another member to raft.
func (m *member) step(msg *pb.Message) {
	from := m.peer(msg.GetFrom())
	if from == nil {
		return // the sender has left the cluster in the meantime
	}

	if t := msg.GetType(); m.hung && (t == pb.MsgHeartbeat || t == pb.MsgReadIndex || t == pb.MsgPreVote) {
		return // the senders retry these messages
	}

	m.links.Heard(from.link)
	if index := m.contradicts(msg); index != 0 {
		m.diverge(msg.GetFrom(), fmt.Sprintf("it has another entry at index %d", index))
	}
	if !m.takesPart() {
		return
	}

	m.checkDiscarded(msg)
	switch msg.GetType() {
	case pb.MsgHeartbeat:
		m.timer.NoteGap(m.now-cmp.Or(from.heartbeat, m.now), m.now)
		from.heartbeat = m.now
		if msg.GetTerm() >= m.term {
			if msg.GetCommit() > m.store.LastIndex() {
				return // the log was truncated since the message was checked
			}
			m.lostClaims = lostClaims{}
		}
	case pb.MsgPreVote:
		// A request for a pre-vote from the leader shows that it has stepped down. Raft would
		// ignore such requests for an election timeout, which is long on a busy node.
		if msg.GetFrom() == m.lead && msg.GetTerm() > m.term {
			_ = m.node.ForgetLeader() // fails only for messages of other nodes
		}
	case pb.MsgReadIndex:
		// A leader does not know the commit index until it has committed an entry of its own term.
		// Raft delays read requests until then, except in a cluster with a single voter (S10). So
		// drop the request; the other node asks again.
		if m.leader == nil || !m.leader.termCommitted && !mutation.Bug(mutation.ReadBeforeFirstEntry) {
			return
		}
		if m.leader.answerRead(msg) {
			return
		}
	case pb.MsgSnap:
		if s := m.snapshots.received; s == nil || s.Index() != msg.GetSnapshot().GetMetadata().GetIndex() {
			return
		}
	case pb.MsgApp:
		trimCommitted(msg, m.node.BasicStatus().GetCommit())
	case pb.MsgAppResp:
		// This answers a message of a former term. If this node leads again, raft would conclude
		// that the member has no log, and send a snapshot.
		if msg.GetIndex() == 0 && !msg.GetReject() && msg.GetTerm() == m.term {
			return
		}
		m.ifLeading(func(l *leader) { l.appendAnswered(msg) })
	case pb.MsgTimeoutNow:
		m.history.lost = m.name(msg.GetFrom()) + " has handed leadership over"
	}

	m.measure(msg)
	m.noteContactBy(msg)
	m.takeLeaderTime(msg)
	m.ifLeading(func(l *leader) { l.noteMessage(msg) })
	switch msg.GetType() {
	case pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgVoteResp:
		// Raft lets a candidate win without its own vote. After a power loss it could then win the
		// same term again, with other entries (S4). Pre-votes must not overtake the votes.
		m.deliverAfterSync(msg)
	case pb.MsgTimeoutNow:
		// Raft would drop this message while a committed change of the configuration waits for the
		// disk. So keep it until all committed entries are applied.
		m.timeoutNow = msg
	default:
		m.stepRaft(msg)
	}
}

// stepRaft passes a message to raft. The message has been checked, or comes from this node.
func (m *member) stepRaft(msg *pb.Message) {
	switch kind := msg.GetType(); {
	case kind == pb.MsgPreVote:
		m.meetRival(msg)
	case kind == pb.MsgVote:
		m.meetRival(msg)
		m.joinElection(msg)
	case kind == pb.MsgPreVoteResp && !msg.GetReject() && m.campaign.GivesWay() && msg.GetFrom() != m.id:
		m.takeCommitHint(msg)
		return
	}

	if err := m.node.Step(msg); err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		m.log.Debug("raft refused a message", "type", msg.GetType(), "from", m.name(msg.GetFrom()), "error", err)
	}
	m.takeCommitHint(msg)
}

// handle applies raft's changes to the store, and sends or queues raft's messages.
func (m *member) handle(rd raft.Ready) error {
	m.followLeader(rd)
	m.limits.update(m.term, m.lead, m.store.LastIndex(), rd)
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := m.installSnapshot(rd.Snapshot); err != nil {
			return err
		}
	}
	m.store.Append(rd.HardState, rd.Entries)

	for _, msg := range rd.Messages {
		m.dispatch(msg)
	}
	m.confirmReads(rd.ReadStates)
	m.finishReads()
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
		m.timer.LeaderLost(m.electionFacts(), m.now)
	}
	if lead != raft.None && !m.HadLeader() && term > m.termAtStart && m.node.BasicStatus().GetVote() != raft.None {
		m.startsUntil.Store(int64(m.now + timeouts.Retry))
	}
	m.setLeader(term, lead)

	m.ifLeading((*leader).resign)
	m.leader = nil
	if lead == m.id {
		m.leader = newLeader(m)
		m.leader.judge()
	}

	m.announced, m.memberList = announced{}, nil
	m.rolesChanged()
	m.served.sendViews()
	if lead == raft.None {
		m.log.Info("no leader", "term", term)
		m.recordLoss()
	} else {
		m.log.Info("leader", "term", term, "leader", m.name(lead), "self", lead == m.id)
		m.recordLeader()
		m.runPlan(election.Plan{Wait: election.Never})
		m.probeLost()
		m.inbox.wake()
	}
	m.publish()
}
