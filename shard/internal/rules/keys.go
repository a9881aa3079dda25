package rules

import (
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/shard/internal/record"
)

const (
	// MinKeyProof is the least time that a call must last for its key to run well. A call that fails
	// after more than MaxKeyFailure says nothing against its worker. That time is longer than the
	// 135 s for which Linux may try to connect to a host that does not answer.
	MinKeyProof, MaxKeyFailure = 5 * time.Second, 3 * time.Minute

	// maxSamples is how many keys a worker compares at a time.
	maxSamples = 8
	// samplePatience is how long a sample may take to reach a worker, in addition to its proof.
	samplePatience = time.Minute
	// excuseTime is how long a key that was not better elsewhere is not compared again.
	excuseTime = time.Hour
)

var (
	// keyTrialPauses are the pauses before the trials of a worker whose keys run well elsewhere.
	keyTrialPauses = retry.Backoff{Min: 2 * time.Second, Max: maxTrialPause}
	// comparisonPauses are the pauses after comparisons that have shown nothing.
	comparisonPauses = retry.Backoff{Min: 5 * time.Second, Max: 5 * time.Minute}
)

// Key is what a worker of Each knows about one of its keys, since the key's last change or move.
type Key struct {
	Index    int       // the key's shard
	Began    time.Time // when the running call began; zero if none runs
	Finished bool      // the function has returned nil

	// Failure is the failure of the last call that has ended. It is nil if there is none, or if the
	// call lasted longer than MaxKeyFailure.
	Failure *KeyFailure
}

// KeyFailure is the last of a key's consecutive failures.
type KeyFailure struct {
	First time.Time // when the first of these calls began
	Began time.Time
	Took  time.Duration
	Err   string
}

func (k Key) runsWell(now time.Time, proof time.Duration) bool {
	return k.Finished || !k.Began.IsZero() && now.Sub(k.Began) >= proof
}

// proof returns how long another call must last to be better than the failed one.
func (f *KeyFailure) proof() time.Duration {
	return max(2*f.Took, MinKeyProof).Round(time.Second)
}

// persists reports whether the key has kept failing for as long as a proof takes. One failure never has.
func (f *KeyFailure) persists() bool { return f.Began.Add(f.Took).Sub(f.First) >= f.proof() }

// KeyFacts are what a worker of Each knows when it applies the rules.
type KeyFacts struct {
	Now    time.Time
	Count  int // the number of shards
	Keys   map[record.KeyID]Key
	Worked bool // a key has run well on this worker before
	Others []Peer
}

// KeyVerdict says what a worker of Each must report.
type KeyVerdict struct {
	Keys    record.KeyReport
	Report  record.FailureReport // zero unless the worker gives shards away
	Unready bool                 // the worker's node must fail the readiness check
}

// KeyHistory is what a worker of Each remembers of its keys. The zero value is a new worker.
type KeyHistory struct {
	// fitSince is since when another worker could take keys; zero while none can. An earlier failure
	// may belong to a shared fault that has ended.
	fitSince time.Time
	excused  map[record.KeyID]time.Time // until when a key is not compared

	inVain   int       // consecutive comparisons that have shown nothing
	pauseEnd time.Time // no comparison begins before this time

	trials     int         // numbers the trials
	comparison *comparison // nil unless the worker suspects itself
}

// comparison is the state of a worker whose keys all fail, and that has given some of them away.
type comparison struct {
	samples []*sample
	err     string
	took    time.Duration // how long the last failed call lasted

	outdone bool      // a sample has run well on another worker
	trial   *sample   // the sample that the worker tries again, or nil
	due     time.Time // when the trial ends at the latest; without a trial, when the next one begins
	failed  int       // the number of failed trials
	guilty  bool      // a sample has run well on another worker after a failed trial
}

// sample is a key that has failed on this worker.
type sample struct {
	record.KeySample
	index  int
	passes bool      // the key runs well on another worker now
	seen   time.Time // when the sample was chosen, last passed, or was last on trial
	tried  time.Time // when the sample was last on trial; answers from before that no longer count
}

// IsComparing reports whether the verdict can change with time alone, even if the worker has no key.
func (h *KeyHistory) IsComparing() bool { return h.comparison != nil }

// Judge adds the facts to the history, and returns the verdict on the worker.
func (h *KeyHistory) Judge(f KeyFacts) (v KeyVerdict) {
	maps.DeleteFunc(h.excused, func(_ record.KeyID, until time.Time) bool { return f.Now.After(until) })
	v.Keys.Passed, v.Keys.Rejected = f.answers()

	anyWell, allFail := f.survey(h.comparison.proof())
	if h.comparison != nil {
		h.readAnswers(f)
	}

	switch {
	case !slices.ContainsFunc(f.Others, Peer.takesKeys):
		h.fitSince, h.comparison = time.Time{}, nil
	case h.fitSince.IsZero():
		h.fitSince = f.Now
	case anyWell:
		h.comparison, h.inVain = nil, 0
	case h.comparison == nil && allFail && !f.Now.Before(h.pauseEnd):
		if c := new(comparison); h.addSamples(c, f) {
			h.comparison = c
		}
	}

	v.Keys.KeysFail = allFail || h.comparison != nil
	if c := h.comparison; c != nil {
		h.followTrial(f)
		for _, s := range c.samples {
			v.Keys.Samples = append(v.Keys.Samples, s.KeySample)
		}
		v.Report = h.report(f)

		// As in History.Judge, a worker that has never worked may run a broken release.
		v.Unready = c.guilty && !(f.Worked && f.mostFail())
	}
	return v
}

// takesKeys reports whether a worker can show that keys run well. Release 0.13.0 cannot.
func (w Peer) takesKeys() bool { return w.Good && w.Keys != "" && !w.KeysFail }

// mostFail reports whether the keys of more than half of the workers fail. It counts this worker.
func (f KeyFacts) mostFail() bool {
	return isMajority(f.Others, func(w Peer) bool { return w.KeysFail })
}

// answers returns the samples of other workers that run well here, and those that fail.
func (f KeyFacts) answers() (passed, rejected []record.KeyID) {
	for _, w := range f.Others {
		for _, s := range w.Samples {
			switch k := f.Keys[s.ID]; {
			case k.runsWell(f.Now, s.Proof):
				passed = append(passed, s.ID)
			case k.Failure != nil:
				rejected = append(rejected, s.ID)
			}
		}
	}
	return passed, rejected
}

// survey reports whether any key runs well, and whether all keys fail. Keys that have only just
// started count for neither, unless they are at least as many as the failing ones.
func (f KeyFacts) survey(proof time.Duration) (anyWell, allFail bool) {
	failing := 0
	for _, k := range f.Keys {
		if k.Failure != nil {
			failing++
			proof = max(proof, k.Failure.proof())
		}
	}

	for _, k := range f.Keys {
		if k.runsWell(f.Now, proof) {
			return true, false
		}
	}
	return false, 2*failing > len(f.Keys)
}

// proof returns how long a call must last to end the comparison. c may be nil.
func (c *comparison) proof() time.Duration {
	proof := MinKeyProof
	if c != nil {
		for _, s := range c.samples {
			proof = max(proof, s.Proof)
		}
	}
	return proof
}

// addSamples fills the samples of c with keys that keep failing, and reports whether c has any.
func (h *KeyHistory) addSamples(c *comparison, f KeyFacts) bool {
	for _, id := range slices.Sorted(maps.Keys(f.Keys)) {
		k := f.Keys[id]
		_, excused := h.excused[id]
		switch {
		case len(c.samples) == maxSamples:
			return true
		case k.Failure == nil || excused || k.Failure.Began.Before(h.fitSince):
		case !c.outdone && !k.Failure.persists():
		case !slices.ContainsFunc(c.samples, func(s *sample) bool { return s.ID == id }):
			c.samples = append(c.samples, &sample{KeySample: record.KeySample{ID: id, Proof: k.Failure.proof()}, index: k.Index, seen: f.Now})
			c.err = k.Failure.Err
		}
	}
	return len(c.samples) > 0
}

// readAnswers drops the samples that fail on another worker too, or that no worker runs well any
// longer. The comparison ends with its last sample.
//
// A worker whose own keys all fail may be broken too, and passes the sample on. So its answer counts
// only when no worker is left to try.
func (h *KeyHistory) readAnswers(f KeyFacts) {
	c, noneLeft := h.comparison, !slices.ContainsFunc(f.Others, Peer.takesKeys)
	c.samples = slices.DeleteFunc(c.samples, func(s *sample) bool {
		if s == c.trial {
			s.tried = f.Now
		}
		s.passes = f.Now.Sub(s.tried) >= s.Proof &&
			slices.ContainsFunc(f.Others, func(w Peer) bool { return slices.Contains(w.Passed, s.ID) })
		if s.passes || s == c.trial {
			s.seen, c.guilty = f.Now, c.guilty || s.passes && c.failed > 0
			return false
		}

		rejected := slices.ContainsFunc(f.Others, func(w Peer) bool {
			return (noneLeft || !w.KeysFail) && slices.Contains(w.Rejected, s.ID)
		})
		expired := f.Now.Sub(s.seen) > samplePatience+s.Proof
		if rejected || expired && !c.outdone {
			if h.excused == nil {
				h.excused = make(map[record.KeyID]time.Time)
			}
			h.excused[s.ID] = f.Now.Add(excuseTime)
		}
		return rejected || expired
	})

	if len(c.samples) == 0 {
		h.inVain++
		h.comparison, h.pauseEnd = nil, f.Now.Add(comparisonPauses.After(h.inVain))
	}
}

// followTrial begins and ends the trials. In a trial, the worker takes back one sample that runs
// well elsewhere. Only that shows that the key has not simply recovered while it moved.
func (h *KeyHistory) followTrial(f KeyFacts) {
	c := h.comparison
	if c.trial != nil {
		failure := f.Keys[c.trial.ID].Failure
		if failure != nil {
			c.failed++
			c.err, c.took = failure.Err, failure.Took
			h.addSamples(c, f)
		}
		if failure != nil || f.Now.After(c.due) {
			c.trial, c.due = nil, f.Now.Add(max(keyTrialPauses.After(c.failed+1), pausePerLoad*c.took))
		}
		return
	}

	passing := slices.DeleteFunc(slices.Clone(c.samples), func(s *sample) bool { return !s.passes })
	switch {
	case len(passing) == 0:
	case !c.outdone:
		c.outdone, c.due = true, f.Now.Add(keyTrialPauses.Min)
	case !f.Now.Before(c.due):
		h.trials++
		c.trial = passing[h.trials%len(passing)]
		c.due = f.Now.Add(samplePatience + c.proof())
	}
}

// report returns the report that makes the planner move shards: first those of the samples, and all
// once the worker is outdone. The planner chooses the only shard that has not failed for a trial.
func (h *KeyHistory) report(f KeyFacts) record.FailureReport {
	c := h.comparison
	r := record.FailureReport{Failing: true, Worked: f.Worked, Error: c.err}
	if c.trial != nil {
		r.Trial = h.trials
	}

	for index := range f.Count {
		sampled := slices.ContainsFunc(c.samples, func(s *sample) bool { return s.index == index })
		if (sampled || c.outdone) && (c.trial == nil || c.trial.index != index) {
			r.Failed = r.Failed.With(index)
		}
	}
	return r
}
