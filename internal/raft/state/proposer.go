package state

import (
	"slices"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// proposer is a registered proposer with the results of its commands from low on. A
// command that is repeated gets the stored result (S8).
type proposer struct {
	id, member, incarnation, low uint64

	results    map[uint64]*statepb.Result // by sequence number
	valueBytes int                        // of the values that gets in results returned
}

func (p *proposer) store(seq uint64, r *statepb.Result) {
	if p.results == nil {
		p.results = make(map[uint64]*statepb.Result)
	}
	p.results[seq] = r
	p.valueBytes += valueBytes(r)
}

// acknowledge forgets the results below low.
func (p *proposer) acknowledge(low uint64) {
	if low <= p.low {
		return
	}
	for i := range min(low-p.low, maxWindow) {
		p.valueBytes -= valueBytes(p.results[p.low+i])
		delete(p.results, p.low+i)
	}
	p.low = low
}

func valueBytes(r *statepb.Result) (size int) {
	for _, op := range r.GetOps() {
		size += len(op.Value)
	}
	return size
}

// Incarnation returns the incarnation in which the member is registered as a proposer, 0 if it never was.
func (m *Machine) Incarnation(member uint64) uint64 {
	if p := m.memberProposers[member]; p != nil {
		return p.incarnation
	}
	return 0
}

// ProposerOf returns the ID under which a node is registered as a proposer, 0 if it is not.
func (m *Machine) ProposerOf(node uint64) uint64 {
	if p := m.memberProposers[node]; p != nil {
		return p.id
	}
	return 0
}

// ProposingNode returns the Raft ID or observer ID of a proposer, 0 if it is not registered.
func (m *Machine) ProposingNode(proposer uint64) uint64 {
	if p := m.proposers[proposer]; p != nil {
		return p.member
	}
	return 0
}

// register registers a member as a proposer. A later incarnation replaces an earlier one and ends the member's own
// sessions: the process that owned them has exited, because a state directory is locked while a process uses it. The
// state machine does this, and not the leader, so that it cannot be lost with the leader, and so that a member's
// sessions always belong to the registered incarnation: crash detection (S12) relies on that.
func (m *Machine) register(r *statepb.Registration) {
	result := m.ok()
	former := m.memberProposers[r.Member]
	switch {
	case m.member(r.Member) == nil:
		result = m.refuse(statepb.Result_NO_MEMBER, "member %d", r.Member)
	case former != nil && r.Incarnation < former.incarnation:
		result.Code, result.Revision = statepb.Result_STALE, former.incarnation
	case former != nil && r.Incarnation == former.incarnation: // repeated
		result.Revision = former.id
	case m.registered:
		return // the entry's index identifies one proposer; this registration is repeated in another entry
	default:
		m.registered = true
		if former != nil {
			delete(m.proposers, former.id)
			for _, id := range slices.Clone(m.nodeSessions[r.Member]) {
				m.endSession(id, SessionReplaced)
			}
		}
		m.addProposer(&proposer{id: m.index, member: r.Member, incarnation: r.Incarnation})
		m.renameMember(r)
		result.Revision = m.index
	}
	m.out.Answers = append(m.out.Answers, Answer{Result: result, Registration: r})
}

func (m *Machine) addProposer(p *proposer) {
	m.proposers[p.id] = p
	m.memberProposers[p.member] = p
}

func (m *Machine) removeProposer(member uint64) {
	if p := m.memberProposers[member]; p != nil {
		delete(m.proposers, p.id)
		delete(m.memberProposers, member)
	}
}

// renameMember records the member's name and PID in the peers list. While peers exchange their
// names, two members may have the same one.
func (m *Machine) renameMember(r *statepb.Registration) {
	if now := m.member(r.Member); nameError(r.Name) != nil || now.Name == r.Name && now.Pid == r.Pid {
		return
	}
	m.updateCluster(func(c *statepb.Cluster) {
		member := FindMember(c, r.Member)
		member.Name, member.Pid = r.Name, r.Pid
	})
}

// applyBatch applies the commands of one proposer, each at most once.
func (m *Machine) applyBatch(b *statepb.Batch) {
	p := m.proposers[b.Proposer]
	if p != nil {
		p.acknowledge(b.Low)
	}

	m.out.Answers = slices.Grow(m.out.Answers, len(b.Commands))
	m.out.Changes = slices.Grow(m.out.Changes, len(b.Commands)) // most commands make one
	for _, c := range b.Commands {
		m.out.Answers = append(m.out.Answers, Answer{Proposer: b.Proposer, Seq: c.Seq, Result: m.applyOnce(p, c)})
	}
}

// applyOnce executes a command unless it was executed before.
func (m *Machine) applyOnce(p *proposer, c *statepb.Command) *statepb.Result {
	switch {
	case p == nil:
		return &statepb.Result{Code: statepb.Result_UNKNOWN_PROPOSER, Revision: m.revision}
	case c.Seq < p.low:
		return &statepb.Result{Code: statepb.Result_SPENT, Revision: m.revision}
	case c.Seq-p.low >= m.limits.Window:
		return &statepb.Result{Code: statepb.Result_OVERRUN, Revision: m.revision}
	}
	if stored := p.results[c.Seq]; stored != nil && !mutation.Bug(mutation.ApplyTwice) {
		return stored
	}
	result := m.execute(c, min(maxTxnRead, maxUnacknowledged-p.valueBytes))
	p.store(c.Seq, result)
	return result
}
