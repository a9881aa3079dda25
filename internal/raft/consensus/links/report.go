package links

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/raft/consensus/planner"
)

// Report describes the links of its sender.
type Report struct {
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
	// MoveDebt is what the sender knows of the cluster's budget for moves of leadership.
	MoveDebt time.Duration
	// Failed is a member that has failed under this leader or an earlier one, or 0.
	Failed uint64
	Record planner.Record

	Delays
	// SpeedDebt is MoveDebt for moves away from a slow disk or a busy program.
	SpeedDebt time.Duration
	// Sync is how long the sender's latest fsyncs took, 0 without recent ones. Releases up to 0.7.0 lack it.
	Sync time.Duration
	// Second is the second highest scheduling delay of the voters that count. Releases up to 0.7.0 lack it.
	Second time.Duration
}

// Delays is the part of a report that decides time-outs and the TTL of sessions.
type Delays struct {
	Late late.Report
	// Slowness is the sender's lasting timeouts.Slowness.
	Slowness time.Duration
}

// minReportBytes is the size of a report of release 0.5.0, which ends with Blocked.
const minReportBytes = 25

// DecodeReport leaves out the fields of later releases, and those that earlier ones lack are zero.
func DecodeReport(body []byte) (r Report, err error) {
	if len(body) < minReportBytes {
		return r, fmt.Errorf("a report of %d bytes", len(body))
	}
	whole := make([]byte, binary.Size(r))
	copy(whole, body)
	_, err = binary.Decode(whole, binary.BigEndian, &r)
	return r, err
}

// arrivals is what has arrived from a member on its bulk and snapshot connections. The goroutines
// that read them write it, and the Raft loop reads it.
type arrivals struct {
	bytes    atomic.Uint64
	lastMark atomic.Uint64
	skipped  atomic.Bool // marks were lost with a connection
}

// Mark records the arrival of a mark. It is safe for concurrent use.
func (p *Link) Mark(number uint64) {
	a := &p.arrivals
	if last := a.lastMark.Swap(number); last != 0 && number > last+1 {
		a.skipped.Store(true)
	}
}

// Arrivals returns the counter to which readers add the bytes that arrive on the bulk and snapshot
// connections. It is safe for concurrent use.
func (p *Link) Arrivals() *atomic.Uint64 { return &p.arrivals.bytes }

// Encode returns the body of a frame with the report.
func (r Report) Encode() []byte {
	body, _ := binary.Append(nil, binary.BigEndian, r) // cannot fail: its size is fixed
	return body
}
