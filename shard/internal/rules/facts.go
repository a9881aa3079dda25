package rules

import (
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

// Facts are what a worker knows when it applies the rules.
type Facts struct {
	Now         time.Time
	Client      bool          // it works for a client
	LoadTimeout time.Duration // 0 for none

	Results       []Result              // since the last call, oldest first
	Slow          map[int]time.Duration // how long its slow loads have taken, by index
	Runs          bool                  // it has a shard that runs well
	RunsElsewhere bool                  // a shard of History.Comparison runs well on a good worker
	Others        []Peer                // the other workers that want shards
	Ledger        record.Ledger         // of the plan that it follows
}

// Result is the end of a worker's attempt to run a shard: it has failed, or has begun to run well.
type Result struct {
	Index   int
	Began   record.Instant
	Loading time.Duration // until it had loaded or failed
	Served  time.Duration // from then until it failed; 0 if it has not loaded

	Err   string // "" if it runs well
	Hung  bool   // it has not loaded in time
	Alone bool   // the worker has no other shard that may run
}

// Peer is another worker.
type Peer struct {
	record.Worker
	Good    bool // its standing is record.Good
	Planned int  // the number of its shards
}

// SetFacts are what the planner knows about the whole set.
type SetFacts struct {
	Now      record.Instant
	Revision uint64
	Ledger   record.Ledger // of the last plan

	Shards  []ShardFacts    // by index
	Workers []record.Worker // each with its Run
	Vacant  []uint64        // the Run of each good worker that runs fewer shards than it may
	Losses  []Loss          // since the last plan
	Planned int             // the number of workers in the last plan
	Retries map[int]uint64  // the revisions of the calls of Retry, by index
}

// ShardFacts describe the owner of a shard.
type ShardFacts struct {
	Since  record.Instant // its function has begun; 0 until it has loaded or is slow
	Loaded bool
}

// FactsOf describes the shard that has this owner. loadsSignaled says that the functions of the set are
// known to call Handle or Draining. Otherwise one that is still loading may just be at work.
func FactsOf(o record.Owner, loadsSignaled bool) ShardFacts {
	return ShardFacts{Since: o.Since, Loaded: o.Since > 0 && o.Draining == 0 && !(o.Loading && loadsSignaled)}
}

// Loss is a worker that has gone without leaving.
type Loss struct {
	record.PlanWorker
	Shards []int
}

// WorkerVerdict says what a worker must report and do.
type WorkerVerdict struct {
	Report  record.FailureReport
	Unready bool      // its node must fail the readiness check
	Cancel  []int     // the loads to give up
	Changes time.Time // when to judge again without new facts; zero for never
}

// ShardVerdict says how the planner must treat the shards.
type ShardVerdict struct {
	Ledger   record.Ledger
	Suspects []Suspect     // in the order in which they get a worker
	Withheld record.Bitmap // the shards that get no owner
	Hold     bool          // a shard that moves may not start again, so those that run stay
}

// Suspect is a shard that runs apart from other suspects.
type Suspect struct {
	Index int
	Limit int      // of the suspects on its worker, including itself
	Waits bool     // it gets no owner rather than exceed the limit
	Trial bool     // it is in quarantine
	On    uint64   // the Run of the worker that should try it; 0 for any
	Avoid []string // the nodes that have died with it
}

// Apart returns the shards that get no successor, so that only a plan starts them.
func (v ShardVerdict) Apart() record.Bitmap {
	apart := slices.Clone(v.Withheld)
	for _, s := range v.Suspects {
		apart = apart.With(s.Index)
	}
	return apart
}
