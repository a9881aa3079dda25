// Package condition decides how this node is doing (S21). A node can be connected and still not
// work: its disk hangs, entries do not arrive, or its proposals are lost. The node has a symptom
// when it has waited for something longer than a limit:
//
//   - Hung: a write to the disk has taken 3 s. The node neither sends nor answers heartbeats, does
//     not propose or read, and renews no session.
//   - Stalled: the node is Hung, or the Raft loop has finished no work for 3 s. The node is not
//     ready, and serves no observer.
//   - Lagging: a committed entry has not been applied for 1 s. The node does not take a late answer
//     as evidence that a link is broken.
//   - Behind: a committed entry has not been applied for 3 s. The node is not ready.
//   - Unfed: the node is Behind, and no entries have arrived for 3 s either. It renews no session.
//   - Overdue: a write has had no result for 5 s. The node is not ready. It sends renewals on the
//     same connection as its writes, so its sessions end if that connection is broken.
//   - Stranded: the node has had no leader for 1 s. The limit is 5 s if the node has not had a
//     leader yet. A node without a vote reports this symptom to the voters.
//
// In a busy program, the limits grow with the scheduling delay, which is the time that goroutines
// wait for a processor (S22). The limits of Hung and Stalled grow by three times this node's own
// delay. Behind, Unfed and Overdue depend on the cluster, so their limits grow by eight times the
// delay of this node or the voters. On a distant voter, the limit of Unfed is up to 6 s longer,
// because replacing a leader takes longer over slow links.
//
// An overload is not a symptom. A node reports an overload if its writes get results, but its queue
// has not been empty for too long. A leader also reports an overload if it still commits entries,
// but its oldest proposal has waited too long. In both cases, "too long" means 3 s plus eight times
// the scheduling delay.
//
// A node can detect all symptoms without an answer from another node, and even if its Raft loop
// hangs. The leader's view of other members is in package verdict, which uses different terms.
package condition

import (
	"cmp"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Facts say how long a node has been waiting for each event. A duration is 0 if the node is not
// waiting for that event. The zero value describes a healthy node.
type Facts struct {
	Write      time.Duration // for the write to the disk that is in progress
	Loop       time.Duration // since the Raft loop last finished some work
	Missing    time.Duration // for the oldest committed entry that is not applied
	Arrival    time.Duration // since entries, or parts of an entry, last arrived
	Unanswered time.Duration // for the result of the oldest pending write
	Leaderless time.Duration
	// Starting says that the node has not had a leader yet.
	Starting bool

	// Own is this node's scheduling delay. Hop is the scheduling delay of one message between this
	// node and the voters.
	Own, Hop time.Duration
	// Repair is timeouts.Repair on a voter, and 0 on other nodes.
	Repair time.Duration
}

// Condition is a set of symptoms. The zero value has none.
type Condition uint8

// The symptoms.
const (
	Hung Condition = 1 << iota
	Stalled
	Lagging
	Behind
	Unfed
	Overdue
	Stranded
)

var names = [...]string{"hung", "stalled", "lagging", "behind", "unfed", "overdue", "stranded"}

// Of returns the condition of a node.
func Of(f Facts) (c Condition) {
	within, through := late.RaftRound*f.Own, late.RaftWrite*f.Hop
	election := timeouts.Retry
	if f.Starting {
		election *= 5
	}

	for _, row := range [...]struct {
		symptom    Condition
		age, limit time.Duration
	}{
		{Hung, f.Write, timeouts.Stale + within},
		{Stalled, max(f.Write, f.Loop), timeouts.Stale + within},
		{Lagging, f.Missing, timeouts.Retry},
		{Behind, f.Missing, timeouts.Stale + through},
		{Unfed, min(f.Missing, f.Arrival), timeouts.Stale + max(through, f.Repair)},
		{Overdue, f.Unanswered, timeouts.Stuck + through},
		{Stranded, f.Leaderless, election},
	} {
		if row.age >= row.limit {
			c |= row.symptom
		}
	}
	return c
}

// Has reports whether c has any of these symptoms.
func (c Condition) Has(symptoms Condition) bool { return c&symptoms != 0 }

// String returns the names of the symptoms, or "sound".
func (c Condition) String() string {
	var found []string
	for i, name := range names {
		if c.Has(1 << i) {
			found = append(found, name)
		}
	}
	return cmp.Or(strings.Join(found, ", "), "sound")
}
