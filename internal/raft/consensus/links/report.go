package links

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/planner"
)

// Report describes the links of its sender.
type Report struct {
	// Committed is an index that the sender knows to be committed.
	Committed uint64
	// Configuration is the log index of the sender's current configuration of voters.
	Configuration uint64
	// Stranded is 1 if the sender has no vote and no leader. It is ignored in a voter's report.
	Stranded uint32
	// Reach is the number of voters that the sender certainly reaches, including itself.
	Reach uint8
	// Linked means that the sender hears the receiver, and has seen no loss of large packets on the
	// way to the receiver.
	Linked bool
	// Gap means that marks (numbered frames on the bulk connection) from the receiver have failed to
	// reach the sender. If the sender has no vote, Gap means that a write of the sender has had no
	// result for too long (condition.Overdue).
	Gap bool
	// Flowing means that the sender has just received a lot of data from the receiver, which proves
	// that large packets pass in that direction.
	Flowing bool
	// Blocked means that the sender's large packets to some voter are lost.
	Blocked bool

	// Unsure means that the sender is still probing whether its large packets reach the receiver.
	Unsure bool
	// Overloaded means that the sender is the leader and still commits entries, but proposals wait
	// a long time for their commit.
	Overloaded bool
	// MoveDebt limits how often broken links make leadership move. The cluster counts such moves
	// (handover.Links), and forgets them over time. MoveDebt is the time until the cluster has
	// forgotten all of them, as far as the sender knows.
	MoveDebt time.Duration
	// Failed is the Raft ID of a member that has failed under this leader or an earlier leader.
	// Record describes that member. If Failed is 0, the report names no such member.
	Failed uint64
	Record planner.Record

	Delays
	// SpeedDebt is like MoveDebt, but for moves away from a slow disk or a busy program
	// (handover.Speed).
	SpeedDebt time.Duration
	// Sync is how long the sender's latest fsyncs took, or 0 if there were no recent fsyncs.
	Sync time.Duration
	// Second is the second highest scheduling delay among the voters that determine the TTL of the
	// sender's session (session.Allowance.Second).
	Second time.Duration
}

// Delays is the part of a report that decides time-outs and the TTL of sessions.
type Delays struct {
	Late late.Report
	// Slowness is the sender's timeouts.Slowness, with short peaks filtered out.
	Slowness time.Duration
}

// DecodeReport decodes a report. It ignores fields that later releases have added.
func DecodeReport(body []byte) (r Report, err error) {
	if _, err := binary.Decode(body, binary.BigEndian, &r); err != nil {
		return Report{}, fmt.Errorf("a report of %d bytes: %w", len(body), err)
	}
	return r, nil
}

// arrivals counts the data from a member on its bulk and snapshot connections. The goroutines that
// read those connections update the counters, and the Raft loop reads the counters.
type arrivals struct {
	bytes    atomic.Uint64
	lastMark atomic.Uint64
	skipped  atomic.Bool // marks were lost when a connection broke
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
