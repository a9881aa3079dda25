package shard

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/retry"
)

const (
	// maxStrikes is how many shards in a row must fail on a worker that runs others, and how often
	// a shard must fail before its quarantine.
	maxStrikes = 3

	// A shard runs well when it has served twice as long as those that failed, within these bounds.
	minProof, maxProof = 500 * time.Millisecond, 30 * time.Second

	// maxHold is how long calls wait at most for a shard on a failing worker to prove itself.
	maxHold = 2 * time.Second

	// The pauses before a failing worker is tried again. Calls wait while a trial loads, so a pause
	// also lasts pausePerLoad times the load that has failed, up to maxLoadPause.
	minTrialPause, maxTrialPause = 250 * time.Millisecond, time.Minute
	pausePerLoad, maxLoadPause   = 10, time.Hour

	// How long a shard avoids a worker on which it has failed.
	minAvoidance, maxAvoidance = 10 * time.Second, 2 * time.Minute

	// Without a LoadTimeout, a load is reported after slowLoad. It is canceled after hungLoad if
	// another worker has loaded the shard fasterFactor times as fast.
	slowLoad, hungLoad, fasterFactor = 20 * time.Second, 10 * time.Minute, 10

	// memory is how long a failure or a death is remembered.
	memory = 15 * time.Minute

	// A record has the details of at most so many failures, and of so many loads.
	maxRecent, maxTook = 16, 64
)

// history is what a worker remembers of its shards. The zero value is a new worker.
//
// A failure is a strike until a shard runs well here, or until the shard is known to fail on a
// worker that runs other shards well. The worker is failing after maxStrikes, or after one if it has
// no other shard. While there is a good worker, it is then tried with one shard after each pause.
type history struct {
	strikes map[int]time.Time // by index
	failing bool
	// onset is minProof before the worker became failing. Only later strikes are compared: the shard
	// of an earlier one may have loaded elsewhere before a fault that all workers share.
	onset   time.Time
	outdone bool // a compared shard has run well elsewhere

	pauses  int       // in a row, while there was a good worker
	trial   int       // numbers the trials
	trialAt time.Time // when the pause ends

	failed   map[int]failedShard // by index
	recent   []failedAttempt     // oldest first
	last     result              // that has failed
	lastTime time.Time
	longest  time.Duration // that a shard has served before it failed

	worked bool                  // a shard has run well
	took   map[int]time.Duration // to load, for the shards whose last attempt has run well
	struck map[int]bool          // the slow loads that have counted as a strike
}

// failedShard is a shard whose last attempt on this worker has failed.
type failedShard struct {
	times int
	until time.Time // it avoids the worker
}

// judgeWorker is the part of judge that concerns the worker itself.
func (h *history) judgeWorker(f facts) (v workerVerdict) {
	if h.failed == nil {
		h.strikes, h.struck = make(map[int]time.Time), make(map[int]bool)
		h.failed, h.took = make(map[int]failedShard), make(map[int]time.Duration)
	}

	for _, r := range f.results {
		if r.err == "" {
			h.succeed(r)
		} else {
			h.strike(r, f)
			h.avoid(r, f.now)
		}
	}
	v.cancel = h.judgeLoads(f)

	maps.DeleteFunc(h.strikes, func(index int, _ time.Time) bool { return f.failsElsewhere(index) })
	h.failing = h.failing && len(h.strikes) > 0
	if !f.hasGoodWorker() { // the fault is shared, and says nothing about this worker
		h.pauses, h.trialAt = 0, time.Time{}
	}
	h.outdone = h.awaitsComparison() && f.runsElsewhere || h.outdone && h.failing && h.pauses > 0

	// A new release must stop its roll-out however far that has come.
	v.unready = h.outdone && !f.runs && !f.client && !(h.worked && f.mostFail())
	v.report, v.changes = h.report(f)
	return v
}

func (f facts) hasGoodWorker() bool {
	return slices.ContainsFunc(f.others, func(w peer) bool { return w.good })
}

// failsElsewhere reports whether a shard is in quarantine, or has failed on a worker that runs
// others well.
func (f facts) failsElsewhere(index int) bool {
	return f.ledger.isQuarantined(index) || slices.ContainsFunc(f.others, func(w peer) bool { return w.Serves && w.Failed.has(index) })
}

// mostFail reports whether more than half of the workers are failing, if this one is.
func (f facts) mostFail() bool {
	failing := 1
	for _, w := range f.others {
		if w.Failing {
			failing++
		}
	}
	return 2*failing > len(f.others)+1
}

// awaitsComparison reports whether facts.runsElsewhere can change the verdict.
func (h *history) awaitsComparison() bool { return h.failing && h.pauses > 0 && !h.outdone }

func (h *history) succeed(r result) {
	delete(h.failed, r.index)
	clear(h.strikes)
	h.failing, h.worked, h.took[r.index] = false, true, r.loading
}

// strike counts a failure against the worker.
func (h *history) strike(r result, f facts) {
	if !h.failing && f.now.Sub(h.lastTime) > memory {
		clear(h.strikes)
		clear(h.failed)
		h.pauses, h.longest = 0, 0
	}
	h.last, h.lastTime, h.longest = r, f.now, max(h.longest, r.served)

	if !f.failsElsewhere(r.index) {
		h.strikes[r.index] = f.now
		if !h.failing && (r.alone && r.served < maxProof || len(h.strikes) >= maxStrikes) {
			h.failing, h.trialAt, h.onset = true, f.now, f.now.Add(-minProof)
		}
	}
	if !h.failing {
		return
	}

	pause := h.trialAt.Sub(f.now)
	if pause <= 0 {
		h.pauses++
		h.trial++
		pause = retry.Backoff{Min: minTrialPause, Max: maxTrialPause}.After(h.pauses)
	}
	h.trialAt = f.now.Add(max(pause, min(pausePerLoad*r.loading, maxLoadPause)))
}

// avoid asks the planner to keep a shard that has failed away from the worker for a while.
func (h *history) avoid(r result, now time.Time) {
	times := h.failed[r.index].times + 1
	avoidance := retry.Backoff{Min: minAvoidance, Max: maxAvoidance}.After(times)
	h.failed[r.index] = failedShard{times: times, until: now.Add(avoidance).Truncate(time.Second)}
	delete(h.took, r.index)

	if r.served < maxProof {
		a := failedAttempt{Index: r.index, Began: r.began}
		if r.served > 0 {
			a.Lasted = (r.loading + r.served).Truncate(minProof) + minProof // seldom changes
		}
		h.recent = append(slices.DeleteFunc(h.recent, func(old failedAttempt) bool { return old.Index == r.index }), a)
		h.recent = h.recent[max(len(h.recent)-maxRecent, 0):]
	}
}

// judgeLoads returns the slow loads to cancel. One that goes on is a strike if it exceeds the
// LoadTimeout, or if a worker that runs shards well was much faster.
func (h *history) judgeLoads(f facts) (cancel []int) {
	maps.DeleteFunc(h.struck, func(index int, _ bool) bool { return f.slow[index] == 0 })

	for _, index := range slices.Sorted(maps.Keys(f.slow)) {
		elapsed, limited := f.slow[index], f.loadTimeout > 0

		var outdone, replaced bool
		for _, w := range f.others {
			if w.good && w.Reports && !w.Failed.has(index) {
				faster := w.isFaster(index, elapsed)
				better := faster && elapsed >= hungLoad || limited && (w.Serves || w.planned == 0)
				outdone = outdone || faster && w.Serves
				replaced = replaced || better && (w.Max == 0 || w.planned < w.Max)
			}
		}

		if replaced {
			cancel = append(cancel, index)
		} else if (outdone || limited) && !h.struck[index] {
			h.struck[index] = true
			h.strike(result{index: index, loading: elapsed, err: describeFailure(index, notLoaded(elapsed)), hung: true, alone: !f.runs}, f)
		}
		h.outdone = h.outdone || outdone
	}
	return cancel
}

func notLoaded(elapsed time.Duration) error {
	return fmt.Errorf("%w: its function has not called Handle or Draining within %v", ErrLoadTimeout, elapsed.Round(time.Millisecond))
}

// isFaster reports whether w has loaded a shard in a small part of elapsed, and has no slow load now.
func (w peer) isFaster(index int, elapsed time.Duration) bool {
	took, known := w.Took[index]
	if !w.Compares { // release 0.5.0 reports only its slowest load
		took, known = max(time.Duration(w.Load)*time.Second, slowLoad/2), w.Serves
	}
	return known && !w.Late && took <= elapsed/fasterFactor
}

// proof returns how long a shard must last after loading to run well.
func (h *history) proof() time.Duration { return min(max(2*h.longest, minProof), maxProof) }

// failsAtOnce reports whether the next shard is likely to load and then fail before it runs well.
// Calls should wait for that instead of failing with it.
func (h *history) failsAtOnce() bool { return h.failing && h.last.served > 0 && h.proof() <= maxHold }

// report returns what the other workers must know, and when that changes by itself; zero for never.
func (h *history) report(f facts) (r failureReport, changes time.Time) {
	pending := func(t time.Time) bool {
		if f.now.Before(t) && (changes.IsZero() || t.Before(changes)) {
			changes = t
		}
		return f.now.Before(t)
	}

	for index, failed := range h.failed {
		if pending(failed.until) {
			r.Failed = r.Failed.with(index)
		}
	}
	for _, a := range h.recent {
		if r.Failed.has(a.Index) {
			r.Recent = append(r.Recent, a)
		}
	}

	r.Failing, r.Worked = h.failing, h.failing && h.worked
	if h.failing && f.hasGoodWorker() && len(f.slow) == 0 && !pending(h.trialAt) {
		r.Trial = h.trial
		for index := range h.strikes {
			r.Blamed = r.Blamed.with(index)
		}
	}
	if r.Failing || r.Failed != nil {
		r.Error, r.Hung = h.last.err, h.last.hung
	}

	for index := range f.slow {
		r.Slow = r.Slow.with(index)
	}
	r.Took = h.tookFor(f.others)
	return r, changes
}

// tookFor returns how long this worker has taken to load the shards that are slow on others.
func (h *history) tookFor(others []peer) map[int]time.Duration {
	times := make(map[int]time.Duration)
	for _, w := range others {
		for index := range w.Slow.all() {
			if took, ok := h.took[index]; ok && len(times) < maxTook {
				times[index] = took
			}
		}
	}
	return times
}
