package state

import (
	"slices"
	"sort"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// proposer is a registered proposer with the results of its commands from the sequence number low
// on. A command that is repeated gets the stored result (S8).
type proposer struct {
	id, member, incarnation, low uint64

	results    []storedResult // by sequence number
	valueBytes int            // size of the values that get operations in results returned
}

type storedResult struct {
	seq uint64
	Result
}

// find returns the position in results that a sequence number has, or would have.
func (p *proposer) find(seq uint64) (i int, found bool) {
	n := len(p.results)
	if n == 0 || p.results[n-1].seq < seq { // most commands arrive in order
		return n, false
	}
	i = sort.Search(n, func(i int) bool { return p.results[i].seq >= seq })
	return i, p.results[i].seq == seq
}

// store stores the first result of a command.
func (p *proposer) store(seq uint64, r Result) {
	if i, found := p.find(seq); !found {
		p.results = slices.Insert(p.results, i, storedResult{seq, r})
		p.valueBytes += r.valueBytes()
	}
}

// acknowledge forgets the results below low.
func (p *proposer) acknowledge(low uint64) {
	if low <= p.low {
		return
	}
	p.low = low

	n, _ := p.find(low)
	for i := range n {
		p.valueBytes -= p.results[i].valueBytes()
	}
	if len(p.results) <= 8*n { // few results remain, so moving them is cheap and keeps the capacity
		p.results = slices.Delete(p.results, 0, n)
		return
	}
	clear(p.results[:n])
	p.results = p.results[n:]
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

// register registers a member as a proposer. A later incarnation replaces an earlier one and ends
// the member's own sessions: the process that owned them has exited, because a state directory is
// locked while a process uses it. The state machine ends the sessions, and not the leader, so that
// the loss of the leader cannot skip this step. A member's sessions therefore always belong to the
// registered incarnation, and crash detection (S12) relies on that.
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
	m.out.Answers = append(m.out.Answers, Answer{Result: ResultOf(result), Registration: r})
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

	room := newOpResults(b)
	for _, c := range b.Commands {
		m.out.Answers = append(m.out.Answers, Answer{Proposer: b.Proposer, Seq: c.Seq, Result: m.applyOnce(p, c, &room)})
	}
}

// applyOnce executes a command unless it was executed before.
func (m *Machine) applyOnce(p *proposer, c *statepb.Command, room *opResults) Result {
	switch {
	case p == nil:
		return ResultOf(&statepb.Result{Code: statepb.Result_UNKNOWN_PROPOSER, Revision: m.revision})
	case c.Seq < p.low:
		return ResultOf(&statepb.Result{Code: statepb.Result_SPENT, Revision: m.revision})
	case c.Seq-p.low >= m.limits.Window:
		return ResultOf(&statepb.Result{Code: statepb.Result_OVERRUN, Revision: m.revision})
	}
	addsTwice := mutation.Bug(mutation.AddTwice) && slices.ContainsFunc(c.GetTxn().GetThen(), isAdd)
	if i, found := p.find(c.Seq); found && !mutation.Bug(mutation.ApplyTwice) && !addsTwice {
		return p.results[i].Result
	}
	result := m.execute(c, min(maxTxnRead, maxUnacknowledged-p.valueBytes), room)
	p.store(c.Seq, result)
	return result
}
