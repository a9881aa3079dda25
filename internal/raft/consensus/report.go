package consensus

import (
	"encoding/binary"
	"io"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/link"
)

// Raft's heartbeats show only that small packets pass between the leader and a follower. So the Raft
// loop of each voter sends each other voter a report, and a numbered mark behind the entries and
// proposals on the bulk connection. A node that does not vote sends reports only while it cannot
// use the leader. Releases up to 0.4.0 send neither, and ignore both.

// reportInterval is the time between two reports. It is not counted in ticks, of which a slow disk
// swallows most.
const reportInterval = 500 * time.Millisecond

// report describes the links of its sender.
type report struct {
	// Committed is an index that the sender knows to be committed.
	Committed uint64
	// Configuration is the index of the entry that has led to the sender's voters.
	Configuration uint64
	// Stranded is the number of nodes without a vote that reach the sender and have no leader. Such
	// a node counts itself.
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
}

func decodeReport(body []byte) (r report, err error) {
	if _, err := binary.Decode(body, binary.BigEndian, &r); err != nil { // later releases may append
		return r, errFrame
	}
	return r, nil
}

// acceptReport does not wait for the Raft loop to note what is committed: the loop may be stalled.
func (m *member) acceptReport(body []byte, from uint64) error {
	r, err := decodeReport(body)
	if err != nil {
		return err
	}

	m.noteCommitted(r.Committed)
	if !m.isStalled() {
		m.later(len(body), func() { m.links.takeReport(from, r) })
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

// countingReader counts the bytes of a connection as they arrive, so that a large frame on a slow
// link is not taken for silence.
type countingReader struct {
	io.Reader
	into *arrivals // nil after the connection has turned out to be the fast one
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if r.into != nil {
		r.into.bytes.Add(uint64(n))
	}
	return n, err
}

// saw is called with the kind of each frame.
func (r *countingReader) saw(kind link.Kind) {
	if kind == link.KindReport {
		r.into = nil
	}
}
