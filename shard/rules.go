package shard

import "time"

// judge applies the rules for failures, which docs/shards.md lists and testdata/rules shows at work.
// It reads no clock, and has no effect other than on h.
//
// Each worker judges itself, so that the rules for workers also hold under a planner of an older
// release. The planner also judges the shards.
func judge(h *history, f facts) verdict {
	v := verdict{worker: h.judgeWorker(f)}
	if f.set != nil {
		v.shards = judgeShards(*f.set)
	}
	return v
}

// facts are what a worker knows when it applies the rules.
type facts struct {
	now         time.Time
	client      bool          // it works for a client
	loadTimeout time.Duration // 0 for none

	results       []result              // since the last call, oldest first
	slow          map[int]time.Duration // how long its slow loads have taken, by index
	runs          bool                  // it has a shard that runs well
	runsElsewhere bool                  // a compared shard of its strikes runs well on a good worker
	others        []peer                // the other workers that want shards
	ledger        ledger                // of the plan that it follows

	set *setFacts // nil unless it is making a plan
}

// result is the end of a worker's attempt to run a shard: it has failed, or has begun to run well.
type result struct {
	index   int
	began   instant
	loading time.Duration // until it had loaded or failed
	served  time.Duration // from then until it failed; 0 if it has not loaded

	err   string // "" if it runs well
	hung  bool   // it has not loaded in time
	alone bool   // the worker has no other shard that may run
}

// peer is another worker.
type peer struct {
	workerRecord
	good    bool // see standing
	planned int  // the number of its shards
}

// setFacts are what the planner knows about the whole set.
type setFacts struct {
	now      instant
	revision uint64
	ledger   ledger // of the last plan

	shards  []shardFacts   // by index
	workers []workerRecord // each with its Run
	vacant  []uint64       // the Run of each good worker that runs fewer shards than it may
	losses  []loss         // since the last plan
	planned int            // the number of workers in the last plan
	retries map[int]uint64 // the revisions of the calls of Retry, by index
}

// shardFacts describe the owner of a shard.
type shardFacts struct {
	since  instant // its function has begun; 0 until it has loaded or is slow
	loaded bool
}

// loss is a worker that has gone without leaving.
type loss struct {
	planWorker
	shards []int
}

// verdict is the result of the rules.
type verdict struct {
	worker workerVerdict
	shards shardVerdict // zero without facts.set
}

// workerVerdict says what a worker must report and do.
type workerVerdict struct {
	report  failureReport
	unready bool      // its node must fail the readiness check
	cancel  []int     // the loads to give up
	changes time.Time // when to judge again without new facts; zero for never
}

// shardVerdict says how the planner must treat the shards.
type shardVerdict struct {
	ledger   ledger
	suspects []suspect // in the order in which they get a worker
	withheld bitmap    // the shards that get no owner
	hold     bool      // a shard that moves may not start again, so those that run stay
}

// suspect is a shard that runs apart from other suspects.
type suspect struct {
	index int
	limit int      // of the suspects on its worker, including itself
	waits bool     // it gets no owner rather than exceed the limit
	trial bool     // it is in quarantine
	on    uint64   // the Run of the worker that should try it; 0 for any
	avoid []string // the nodes that have died with it
}

// instant is an agreed time in milliseconds.
type instant uint64

func (t instant) add(d time.Duration) instant { return t + instant(d.Milliseconds()) }

// since returns the time from earlier to t, 0 if t comes first.
func (t instant) since(earlier instant) time.Duration {
	return time.Duration(t-min(earlier, t)) * time.Millisecond
}
