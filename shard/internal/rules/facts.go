package rules

import (
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

// Facts are what a worker knows when it applies the rules.
type Facts struct {
	Now         time.Time
	Client      bool          // the worker belongs to a client
	LoadTimeout time.Duration // 0 for none

	Results       []Result              // since the last call, oldest first
	Slow          map[int]time.Duration // how long each slow load has taken so far, by shard index
	Runs          bool                  // the worker has a shard that runs well
	RunsElsewhere bool                  // a shard from History.Comparison runs well on another worker in good standing
	Others        []Peer                // the other workers that want shards
	Ledger        record.Ledger         // from the plan that the worker follows
}

// Result is the outcome of a worker's attempt to run a shard: the shard has failed, or has begun to
// run well.
type Result struct {
	Index   int
	Began   record.Instant
	Loading time.Duration // from the start until the shard had loaded or failed
	Served  time.Duration // from the end of the load until the failure; 0 if it has not loaded

	Err  string // "" if the shard runs well
	Hung bool   // the shard has not loaded in time
	// Alone is true if the worker has no other active shard. If Hung is true, only shards that run
	// well count as active.
	Alone bool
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
	Ledger   record.Ledger // from the last plan

	Shards  []ShardFacts    // by index
	Workers []record.Worker // each with its Run
	Vacant  []uint64        // the Run of each worker in good standing that has room for another shard
	Losses  []Loss          // since the last plan
	Planned int             // the number of workers in the last plan
	Retries map[int]uint64  // the revisions of the calls of Retry, by index
}

// ShardFacts describe the owner of a shard.
type ShardFacts struct {
	Since  record.Instant // when the function started; 0 until the shard has loaded or is slow
	Loaded bool
}

// FactsOf returns the facts of a shard, given the record of its owner. loadsSignaled is true if the
// set's functions are known to call Handle or Draining when they have loaded. If it is false, a
// shard that is reported as loading counts as loaded, because its function may be working normally
// without ever making those calls.
func FactsOf(o record.Owner, loadsSignaled bool) ShardFacts {
	return ShardFacts{Since: o.Since, Loaded: o.Since > 0 && o.Draining == 0 && !(o.Loading && loadsSignaled)}
}

// Loss is a worker that has disappeared without an orderly leave.
type Loss struct {
	record.PlanWorker
	Shards []int
}

// WorkerVerdict says what a worker must report and do.
type WorkerVerdict struct {
	Report  record.FailureReport
	Unready bool      // the worker's node must fail the readiness check
	Cancel  []int     // the indexes of the shards whose loads must be canceled
	Changes time.Time // when to judge again without new facts; zero for never
}

// ShardVerdict says how the planner must treat the shards.
type ShardVerdict struct {
	Ledger   record.Ledger
	Suspects []Suspect     // in the order in which they get a worker
	Withheld record.Bitmap // the shards that get no owner

	// Hold suspends moves. Running shards stay with their owners, because a fault that all workers
	// share might keep them from starting elsewhere.
	Hold bool
}

// Suspect is a shard that is suspected of killing its owners, or a quarantined shard on trial. A
// trial is a single attempt that shows whether the shard has recovered. A suspect runs apart from
// other suspects.
type Suspect struct {
	Index int
	Limit int      // the most suspects that its worker may have, including this shard
	Waits bool     // the shard gets no owner rather than exceed Limit
	Trial bool     // the shard is in quarantine, and on trial
	On    uint64   // the Run of the worker that should try the shard; 0 for any
	Avoid []string // the nodes on which the shard's owners have died
}

// Apart returns the suspects and the withheld shards. They get no successor, so that only a new
// plan can start them on another worker.
func (v ShardVerdict) Apart() record.Bitmap {
	apart := slices.Clone(v.Withheld)
	for _, s := range v.Suspects {
		apart = apart.With(s.Index)
	}
	return apart
}
