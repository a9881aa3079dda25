// Package verdict decides how the leader rates a member (S21). A member is measured against the
// committed log, which a majority has stored. So a load that slows all members does not count
// against any of them.
//
//	verdict  the member
//	Works    has the entries that were committed 2 to 4 s ago
//	Lags     lacks some of these entries, but stores or receives entries
//	Stuck    answers, but loses large packets, or has received no missing entry for 5 s
//	Silent   has no connection, or has not answered for 1.25 s; longer if it or the cluster is slow
package verdict

import (
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Verdict says how well a member works. Higher is better.
type Verdict int

// The verdicts.
const (
	Silent Verdict = iota // it does not answer
	Stuck                 // it answers and does not advance
	Lags                  // it advances, well behind the majority
	Works                 // it keeps up, however far away it is
)

// String returns the verdict as the status shows it.
func (v Verdict) String() string { return [...]string{"silent", "stuck", "lags", "works"}[v] }

// Evidence is what the leader knows about a member at one moment.
type Evidence struct {
	Now time.Duration // since any fixed moment

	Connected bool // there is a connection, and the member does not report that it hears nothing
	// Silence is the time since the leader last heard from the member. Patience is the limit for
	// that time.
	Silence, Patience time.Duration
	Blocked           bool // large packets do not reach it
	// Hop is the scheduling delay of the member or of the leader, whichever is higher.
	Hop time.Duration

	// Match is the last index that the member has stored. Committed is the last index that a
	// majority has stored.
	Match, Committed uint64
	Replicating      bool // the leader sends it entries as they come
	Receiving        bool // bytes of entries or of a snapshot are arriving there
}

// Judgement is a verdict, together with the history that the next call of Judge needs. Pass the
// zero value to the first call.
type Judgement struct {
	Verdict Verdict
	// Cause says why the member is stuck.
	Cause string
	// Failing is the time since a stuck or silent member last worked, 0 for others.
	Failing time.Duration

	begun   bool
	match   uint64
	sound   time.Duration // when it last worked
	waiting time.Duration // since when it has answered without advancing
	// due is the index that the member must have stored by now. next becomes due when timeouts.Lag
	// has passed since the time in noted.
	due, next uint64
	noted     time.Duration
}

// Judge returns the judgement that follows j. The leader calls it on each tick.
func Judge(j Judgement, e Evidence) Judgement {
	if !j.begun {
		j = Judgement{begun: true, sound: e.Now, waiting: e.Now, due: e.Committed, next: e.Committed, noted: e.Now}
	}
	if e.Now-j.noted >= timeouts.Lag+late.RaftWrite*e.Hop {
		j.due, j.next, j.noted = j.next, e.Committed, e.Now
	}

	silent := !e.Connected || e.Silence >= e.Patience
	advances := e.Match > j.match || e.Match >= e.Committed || e.Receiving && !mutation.Bug(mutation.SlowIsStuck)
	if j.match = e.Match; advances || silent {
		j.waiting = e.Now
	}

	switch j.Cause = ""; {
	case silent:
		j.Verdict = Silent
	case e.Blocked:
		j.Verdict, j.Cause = Stuck, "it does not answer large packets from the leader: check the MTU of that path"
	case e.Now-j.waiting >= timeouts.Stuck+late.RaftWrite*e.Hop:
		j.Verdict, j.Cause = Stuck, "it stores no entries: check its disk, and the MTU of the path from the leader"
	case !e.Replicating || e.Match < j.due:
		j.Verdict = Lags
	default:
		j.Verdict = Works
	}

	if j.Failing = 0; j.Verdict <= Stuck {
		j.Failing = e.Now - j.sound
	} else if advances {
		j.sound = max(j.sound, e.Now-e.Silence)
	}
	return j
}
