package shard

import (
	"maps"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/retry"
)

const (
	// maxStrikes is how many shards in a row must fail on a worker that runs others.
	maxStrikes = 3

	// A shard runs well when it has lasted twice as long as those that failed, within these bounds.
	minProof, maxProof = 500 * time.Millisecond, 30 * time.Second

	// maxHold is how long calls wait at most for a shard on a failing worker to prove itself.
	maxHold = 2 * time.Second

	// The pauses before a failing worker is tried again. A trial in which loading hangs makes calls
	// wait for the whole time limit, so such trials are rarer.
	minTrialPause, maxTrialPause = 250 * time.Millisecond, time.Minute
	minHangPause, maxHangPause   = time.Minute, 10 * time.Minute
	// sharedPause is the pause while all workers fail. It does not grow, so that all return soon
	// after a fault that they share.
	sharedPause = 2 * time.Second

	// How long a shard avoids a worker on which it has failed.
	minAvoidance, maxAvoidance = 10 * time.Second, 2 * time.Minute

	// healthMemory is how long after the last failure the pauses begin anew.
	healthMemory = 15 * time.Minute

	maxErrorBytes = 200
)

// health decides from the results of a worker's shards whether the worker is failing, and when it
// is tried again. It has no effects and reads no clock. The zero value is a worker without failures.
//
// A failure is a strike until a shard runs well here, or until the shard is known to fail on a
// worker that runs other shards well. The worker is failing after maxStrikes, or after one if it runs
// no other shard and that one had not lasted. It is then tried with one shard after each pause.
type health struct {
	strikes map[int]bool // by index
	failing bool

	pauses  int       // in a row
	trial   int       // numbers the trials
	trialAt time.Time // when the pause ends

	failed   map[int]failedShard // by index
	last     failure
	lastTime time.Time
	longest  time.Duration // that a shard has lasted before it failed
}

// failedShard is a shard whose last attempt on this worker has failed.
type failedShard struct {
	times int
	until time.Time // it avoids the worker
}

// failure describes an attempt to run a shard that has failed.
type failure struct {
	index  int
	text   string
	lasted time.Duration // since it had loaded; 0 if it has not
	hung   bool          // it has not loaded in time
	kept   bool          // it goes on loading, because no other worker is better

	excused bool // it fails on a worker that runs others well
	alone   bool // this worker has no other shard that has loaded
	spare   bool // the set has another worker that is not failing
}

// fail records a failure.
func (h *health) fail(f failure, now time.Time) {
	if h.failed == nil || now.Sub(h.lastTime) > healthMemory && !h.failing {
		*h = health{strikes: make(map[int]bool), failed: make(map[int]failedShard), trial: h.trial}
	}
	h.last, h.lastTime, h.longest = f, now, max(h.longest, f.lasted)

	if !f.kept {
		h.avoid(f.index, now)
	}
	if !f.excused {
		h.strikes[f.index] = true
	}

	begins := !h.failing && !f.excused && (f.alone && f.lasted < maxProof || len(h.strikes) >= maxStrikes)
	if begins || h.onTrial(now) {
		h.pause(f, now)
	}
}

// avoid asks the planner to keep a shard away from the worker for a while. Call fail before.
func (h *health) avoid(index int, now time.Time) {
	times := h.failed[index].times + 1
	avoidance := retry.Backoff{Min: minAvoidance, Max: maxAvoidance}.After(times)
	h.failed[index] = failedShard{times: times, until: now.Add(avoidance).Truncate(time.Second)}
}

// pause makes the worker failing until its next trial.
func (h *health) pause(f failure, now time.Time) {
	pauses := retry.Backoff{Min: minTrialPause, Max: maxTrialPause}
	if f.hung {
		pauses = retry.Backoff{Min: minHangPause, Max: maxHangPause}
	}

	pause := sharedPause
	if f.spare {
		h.pauses++
		pause = pauses.After(h.pauses)
	}
	h.failing, h.trialAt = true, now.Add(pause)
	h.trial++
}

// succeed records that a shard has begun to run well.
func (h *health) succeed(index int) {
	delete(h.failed, index)
	clear(h.strikes)
	h.failing = false
}

// excuse takes back the strikes of the shards that fail on a worker that runs others well.
func (h *health) excuse(failsElsewhere func(index int) bool) {
	maps.DeleteFunc(h.strikes, func(index int, _ bool) bool { return failsElsewhere(index) })
	h.failing = h.failing && len(h.strikes) > 0
}

func (h *health) onTrial(now time.Time) bool { return h.failing && !now.Before(h.trialAt) }

// proof returns how long a shard must last after loading to run well.
func (h *health) proof() time.Duration { return min(max(2*h.longest, minProof), maxProof) }

// failsAtOnce reports whether the next shard is likely to load and then fail before it runs well.
// Calls should wait for that instead of failing with it.
func (h *health) failsAtOnce() bool { return h.failing && h.last.lasted > 0 && h.proof() <= maxHold }

// report returns what the other workers must know, and when that changes by itself; zero for never.
func (h *health) report(now time.Time) (r failureReport, changes time.Time) {
	earliest := func(t time.Time) {
		if changes.IsZero() || t.Before(changes) {
			changes = t
		}
	}

	for index, f := range h.failed {
		if now.Before(f.until) {
			r.Failed = r.Failed.with(index)
			earliest(f.until)
		}
	}

	if r.Failing = h.failing; h.onTrial(now) {
		r.Trial = h.trial
	} else if h.failing {
		earliest(h.trialAt)
	}

	if r.Failing || r.Failed != nil {
		r.Error, r.Hung = h.last.text, h.last.hung
	}
	return r, changes
}

// shorten returns the beginning of the first line of an error.
func shorten(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes] + "…"
	}
	return strings.ToValidUTF8(text, "")
}
