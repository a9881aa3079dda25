package consensus

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// maxEntryBytes limits an entry of several batches.
	maxEntryBytes = 1 << 20
	// maxEntryDelay is how long batches wait for the entry in flight. One entry with everything
	// that has arrived meanwhile is better than many small ones, which cost every voter a sync
	// each.
	maxEntryDelay = 5 * time.Millisecond
	// If the round trip to a majority takes minDistance or more, waiting for the entry in flight
	// costs more than it saves. The leader then keeps up to entriesPerRoundTrip entries in flight.
	minDistance         = 500 * time.Microsecond
	entriesPerRoundTrip = 16
)

// proposeBatches proposes queued commands. If this node no longer leads, it drops the batches that
// it has received; their senders retry at the next leader.
func (m *member) proposeBatches(received [][]byte) {
	switch {
	case m.leader != nil:
		m.leader.proposeBatches(received, m.registration())
	case m.lead != raft.None && !m.hung:
		m.forwardProposals(m.registration())
	}
}

// proposeBatches queues the batches of other nodes and this node's registration, which may be nil,
// and proposes the entries that are due.
func (l *leader) proposeBatches(received [][]byte, registration []byte) {
	for _, b := range received {
		if l.queue.hasRoom(b) { // otherwise the sender retries the batch
			l.queue.push(b)
		}
	}
	if registration != nil {
		l.queue.push(registration)
	}

	for delay, ok := l.proposeDelay(); ok && delay == 0; delay, ok = l.proposeDelay() {
		if batches := l.nextEntry(); len(batches) == 0 && !l.isSweepDue() || !l.proposeEntry(batches) {
			return
		}
	}
}

// proposeDelay returns how long the leader waits before it proposes the next entry. It returns
// false if there is nothing to propose, or if the leader cannot propose now.
func (l *leader) proposeDelay() (time.Duration, bool) {
	q, own := &l.queue, l.proposals.Queued()
	switch {
	case l.refused || l.patience.IsSilent():
		return 0, false
	case l.hung || l.store.IsFull(): // the end of the disk write triggers another pass
		return 0, false
	case own == 0 && q.next() == nil:
		return l.sweepDelay()
	case q.batches.Bytes() >= q.entryBytes():
		return 0, true
	case l.distance >= minDistance:
		return max(0, min(l.distance/entriesPerRoundTrip, maxEntryDelay)-(l.clock()-l.proposedAt)), true
	case l.inFlight == 0:
		return l.batchDelay.remaining(l.clock(), q.commands+own), true
	}
	return max(0, maxEntryDelay-(l.clock()-l.proposedAt)), true
}

// schedulePropose makes the loop propose what is still queued when its delay is over.
func (l *leader) schedulePropose() {
	if delay, ok := l.proposeDelay(); ok {
		l.passAfter(delay)
	}
}

// passAfter asks for a pass of the Raft loop after delay. A delayed request replaces the previous
// delayed request.
func (l *leader) passAfter(delay time.Duration) {
	if delay == 0 {
		l.inbox.wake()
	} else {
		l.proposeNext.Reset(delay)
	}
}

// registration returns the batch that registers this node as a proposer, nil unless that is due.
func (m *member) registration() []byte {
	incarnation, due := m.proposals.RegistrationDue(m.tick)
	if !due {
		return nil
	}

	r := &statepb.Registration{Member: m.id, Incarnation: incarnation, Name: m.cfg.Name, Pid: m.cfg.PID}
	encoded, _ := (&statepb.Batch{Registration: r}).MarshalVT() // cannot fail
	return encoded
}

// nextEntry returns the batches of the next entry, of this node and of others. There are none if the
// window is full.
func (l *leader) nextEntry() [][]byte {
	q := &l.queue
	l.ownEntry = q.batches.Len() == 0
	// This node's own batches go last: locks are granted in the order of the entry, and the other
	// nodes' batches were sent earlier.
	for own := l.proposals.NextBatch(l.tick); own != nil; own = l.proposals.NextBatch(l.tick) {
		q.push(own)
	}

	commands := q.commands
	batches := q.take()
	if len(batches) > 0 {
		l.batchDelay.proposed(commands - q.commands)
	}
	return batches
}

// isRegistration reports whether a batch is a member's registration, judging by its first byte.
// Batches with commands begin with the ID of a proposer. So does an observer's registration, which
// needs no entry of its own, and so does not count here.
func isRegistration(batch []byte) bool { return len(batch) == 0 || batch[0] != 1<<3 }

// proposeEntry proposes an entry with the given batches, the agreed time, and the sessions that
// end, which only a leader may decide (S7). It returns false if raft refuses it.
func (l *leader) proposeEntry(batches [][]byte) bool {
	// Even the first entries of a term need the time. Otherwise the TTLs in them would count from
	// the previous entry. An estimate that is behind does no harm, because agreed time never goes
	// back.
	now := l.agreedTime.now(l.clock())

	size := 64
	for _, b := range batches {
		size += len(b) + 8
	}
	data := state.AppendEntryHeader(make([]byte, 0, size), l.term, now, l.leases.Ending())
	for _, b := range batches {
		data = state.AppendBatch(data, b)
	}

	// One proposal reaches a follower as one append, so its entries share an fsync there, too.
	entries := []*pb.Entry{{Data: data}}
	for range l.extraSweeps(len(batches) > 0) {
		entries = append(entries, &pb.Entry{Data: state.AppendEntryHeader(nil, l.term, now, nil)})
	}

	// Raft refuses proposals while this node transfers leadership.
	if err := l.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(l.id), Entries: entries}); err != nil {
		l.log.Debug("raft refused a proposal", "error", err)
		l.proposals.Retry(l.tick) // other nodes resend their batches to the next leader
		l.queue.refused()
		l.refused = true
		return false
	}

	l.leases.Proposed()
	for range entries {
		l.queue.proposed()
	}
	l.inFlight += len(entries)
	l.proposedAt = l.clock()
	l.commitDelay.proposed(l.proposedAt)
	return true
}

// entryApplied accounts for an entry with commands, and notes the nodes that wait for it.
func (l *leader) entryApplied(e *pb.Entry, answers []state.Answer) {
	if l.paces() {
		l.proposing = l.appendProposing(l.proposing, answers)
	}
	if e.GetTerm() != l.term {
		return
	}

	if len(e.GetData()) > 0 { // raft adds empty entries of its own
		l.queue.applied()
	}
	if l.inFlight = max(0, l.inFlight-1); l.inFlight == 0 {
		l.batchDelay.applied(l.clock(), l.queue.commands+l.proposals.Queued())
	}
}
