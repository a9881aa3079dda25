// Package condition decides how this node is doing (S21). A node can be connected and still not work:
// its disk hangs, entries do not arrive, or its proposals are lost. Each symptom is an age that has
// reached a limit. In a busy program, the limit grows by scheduling delays (S22): the node's own for a
// step within it, and those of the voters too for a step through the cluster.
//
//	symptom   the age of                       limit            the node then
//	Hung      the write to the disk            3 s + 3 own      falls silent, renews no session
//	Stalled   that, or the loop's last work    3 s + 3 own      is unready, serves no observer
//	Lagging   a missing committed entry        1 s              blames no link for a late answer
//	Behind    the same                         3 s + 8 delays   is unready
//	Unfed     that, and the last arrival       3 s + 8 delays   renews no session
//	Overdue   a write without a result         5 s + 8 delays   is unready, renews behind its writes
//	Stranded  the loss of its leader           1 s (start: 5 s) reports it, if it has no vote
//
// A far voter becomes Unfed up to 6 s later, because leadership takes longer to move for it.
//
// An overload is not a symptom. A node reports one if results arrive, but its queue has not been empty
// for 3 s + 8 delays. So does a leader that commits while its oldest proposal has waited that long.
//
// A node needs no answer and no Raft loop to find these. Package verdict has the leader's view of other
// members, with words of its own.
package condition

import (
	"cmp"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Facts are the ages of what a node waits for, each 0 if it does not wait. The zero value is a sound node.
type Facts struct {
	Write      time.Duration // in progress on the disk
	Loop       time.Duration // since the Raft loop has finished some work
	Missing    time.Duration // the oldest committed entry that is not applied
	Arrival    time.Duration // since entries, or their bytes, have arrived
	Unanswered time.Duration // the oldest write that should have its result
	Leaderless time.Duration
	// Starting says that the node has not had a leader yet.
	Starting bool

	// Own is this node's scheduling delay, and Hop that of one hop between it and the voters.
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
