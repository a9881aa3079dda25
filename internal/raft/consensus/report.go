package consensus

import (
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/planner"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Raft's heartbeats show only that small packets pass between the leader and a follower. So the Raft
// loop of each voter sends each other voter a report, and a numbered mark behind the entries and
// proposals on the bulk connection. A node that does not vote sends reports only while it cannot
// use the leader, or receives much. Releases up to 0.4.0 send neither, and ignore both.

// report describes the links of its sender.
type report struct {
	// Committed is an index that the sender knows to be committed.
	Committed uint64
	// Configuration is the index of the entry that has led to the sender's voters.
	Configuration uint64
	// Stranded is 1 if the sender has no vote and no leader. That of a voter is ignored.
	Stranded uint32
	// Reach is the number of voters that the sender certainly reaches, including itself.
	Reach uint8
	// Linked: the sender hears the receiver, and has not found that its large packets are lost.
	Linked bool
	// Gap: marks of the receiver are missing. From a node without a vote: its writes are overdue.
	Gap bool
	// Flowing: so much has just arrived from the receiver that its large packets must pass.
	Flowing bool
	// Blocked: the sender's large packets to some voter are lost.
	Blocked bool

	// Unsure: the sender has yet to find out whether its large packets reach the receiver.
	Unsure bool
	// Overloaded: the sender leads and commits, and its entries wait long for that.
	Overloaded bool
	// MoveDebt is what the sender knows of the cluster's moveBudget.
	MoveDebt time.Duration
	// Failed is a member that has failed under this leader or an earlier one, or 0.
	Failed uint64
	Record planner.Record
}

// minReportBytes is the size of a report of release 0.5.0, which ends with Blocked.
const minReportBytes = 25

// decodeReport leaves out the fields of later releases, and those that earlier ones lack are zero.
func decodeReport(body []byte) (r report, err error) {
	if len(body) < minReportBytes {
		return r, errFrame
	}
	whole := make([]byte, binary.Size(r))
	copy(whole, body)
	_, err = binary.Decode(whole, binary.BigEndian, &r)
	return r, err
}

// newReport implements linkHost.
func (m *member) newReport() report {
	r := report{
		Committed:     m.applied,
		Configuration: m.machine.Cluster().GetConfiguration().GetIndex(),
		Gap:           m.writesOverdue(),
		Overloaded:    m.queued.Load(),
		MoveDebt:      m.moves.debt(m.clock()),
	}
	if !m.votes(m.id) && (m.isStranded() || m.links.isUnheard()) {
		r.Stranded = 1
	}
	m.ifLeading(func(l *leader) { r.Failed, r.Record = l.anyRecord() })
	return r
}

// checkLinks sends the reports that are due, and acts on what the links show. It is called on each
// tick.
func (m *member) checkLinks() {
	if !m.links.onTick() {
		return
	}
	m.isolated.Store(m.links.isIsolated())
	m.ifLeading((*leader).reportToLearners)

	switch p := m.peer(m.lead); {
	case p == nil:
	case m.links.flowsFrom(p):
		m.noteAdvance()
	case !m.votes(m.id) && m.links.silence(p) > m.links.patience()+2*timeouts.PacedHeartbeat:
		// Raft has this time-out only for voters.
		m.history.lost = p.GetName() + " did not answer"
		_ = m.node.ForgetLeader() // fails only for messages of other nodes
	}
}

// takeReport takes the report of a member or an observer.
func (m *member) takeReport(from uint64, r report) {
	if a := m.served.attached[from]; a != nil {
		m.links.takeComplaint(&a.peer, r)
	} else if p := m.peer(from); p != nil {
		m.moves.adopt(r.MoveDebt, m.clock())
		if failed := m.peer(r.Failed); failed != nil && !mutation.Bug(mutation.ForgetFailures) {
			failed.record, failed.recordedAt = r.Record, m.links.now
		}

		steady := m.links.hears(p)
		m.links.takeReport(p, r)
		m.ifLeading(func(l *leader) { l.compareReach(l.follower(from), steady) })
	}
}

// acceptReport does not wait for the Raft loop to note what is committed: the loop may be stalled.
func (m *member) acceptReport(body []byte, from uint64) error {
	r, err := decodeReport(body)
	if err != nil {
		return err
	}

	m.noteReport(r)
	if !m.isStalled() {
		m.later(len(body), func() { m.takeReport(from, r) })
	}
	return nil
}

func (m *member) acceptMark(body []byte, from uint64) error {
	number, n := binary.Uvarint(body)
	if n <= 0 {
		return errFrame
	}

	if p := m.peer(from); p != nil {
		p.link.arrivals.mark(number)
	}
	return nil
}

// arrivals is what has arrived from a member on its bulk and snapshot connections. The goroutines
// that read them write it, and the Raft loop reads it.
type arrivals struct {
	bytes    atomic.Uint64
	lastMark atomic.Uint64
	skipped  atomic.Bool // marks were lost with a connection
}

func (a *arrivals) mark(number uint64) {
	if last := a.lastMark.Swap(number); last != 0 && number > last+1 {
		a.skipped.Store(true)
	}
}
