package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

const (
	// A shard is a suspect after suspectDeaths deaths of its owners on at least two nodes, or after
	// loneDeaths deaths on one node. It is accused after provenDeaths deaths in which it was the
	// only suspect. An accused shard is quarantined if its owners die clearly faster than other
	// workers; see standsOut.
	suspectDeaths, loneDeaths, provenDeaths = 3, 5, 2

	// A shard is cleared when it has run twice as long as it took to fail, and at least
	// minClearing. Suspects may have to take turns: one waits without an owner while others run. A
	// suspect waits only if a run of at most maxTurn would clear it. maxTurn also limits how long
	// the trial of one quarantined shard delays the trial of the next.
	minClearing, maxTurn = 5 * time.Second, time.Minute

	// failingTime is how long a shard must keep failing before it is quarantined. That period
	// begins after another shard has started well. The constant has a second use: if only one shard
	// returns errors, the deaths of its owners count against it for at least failingTime.
	failingTime = 30 * time.Second
	// startSlack is how far apart two shards may start and still be compared.
	startSlack = 2 * time.Second
	// holdTime is how long no shard moves after a failure whose cause all workers may share.
	holdTime = 5 * time.Minute

	// The limits of the pause of a shard in quarantine. After deaths, the pause grows fourfold from
	// minDeathPause. Errors harm no other shard, so after errors the pause is only a tenth of the
	// time since the first error.
	minDeathPause, minErrorPause, maxQuarantinePause = 15 * time.Second, time.Minute, time.Hour

	// A ledger has at most MaxDeaths open deaths, which still count against a shard, and MaxDeaths
	// closed deaths, which no longer do. It has at most maxTroubles shards with errors.
	MaxDeaths, maxTroubles = 32, 32
)

// shardJudge is the state of JudgeShards. It changes its own copy of the ledger.
type shardJudge struct {
	SetFacts
	failed  record.Bitmap  // the shards that have failed on any worker
	started record.Instant // the latest start of a shard that runs well; 0 for none
	oneNode bool           // all workers, and all deaths that still count, are on one node
}

// JudgeShards returns the verdict on the shards of a set, with the next ledger. It does not modify f.
func JudgeShards(f SetFacts) ShardVerdict {
	j := &shardJudge{SetFacts: f}
	j.Ledger = record.Ledger{Deaths: slices.Clone(f.Ledger.Deaths), Troubles: slices.Clone(f.Ledger.Troubles)}
	for i, d := range j.Ledger.Deaths {
		j.Ledger.Deaths[i].Shards = slices.Clone(d.Shards)
	}

	// The agreed time may have stepped back after a trial began (S17).
	for i, t := range j.Ledger.Troubles {
		j.Ledger.Troubles[i].Quarantine.Trial = min(t.Quarantine.Trial, j.Now)
	}

	nodes := make(map[string]bool)
	for _, w := range f.Workers {
		nodes[w.Node], j.failed = true, j.failed.Union(w.Failed)
	}
	for _, l := range f.Losses {
		nodes[l.Node] = true
	}
	for _, d := range j.Ledger.OpenDeaths() {
		nodes[d.Node] = true
	}
	j.oneNode = len(nodes) == 1

	j.skipOutage()
	j.countDeaths()
	j.countErrors()
	j.clearShards()
	j.beginTrial()
	return j.verdict()
}

// open returns the ledger's entry for a failing or quarantined shard. It adds the entry if there is
// none.
func (j *shardJudge) open(index int, began record.Instant) *record.Trouble {
	if j.Ledger.Find(index) == nil {
		j.Ledger.Troubles = append(j.Ledger.Troubles, record.Trouble{Index: index, Began: began})
	}
	return j.Ledger.Find(index)
}

// countErrors reads the workers' reports, and adds their failures to the ledger. Several calls of
// JudgeShards see the same failure in those reports, and it must count only once.
func (j *shardJudge) countErrors() {
	for _, w := range j.Workers {
		for _, a := range w.Recent {
			if j.Ledger.Find(a.Index) == nil && len(j.Ledger.Troubles) >= maxTroubles {
				continue
			}

			t := j.open(a.Index, a.Began)
			t.Lasted = max(t.Lasted, a.Lasted)
			if len(t.Runs) < 2 && !slices.Contains(t.Runs, w.Run) {
				t.Runs = append(slices.Clip(t.Runs), w.Run)
			}
		}
	}

	j.compare()
	for _, w := range j.Workers {
		for _, a := range w.Recent {
			if t := j.Ledger.Find(a.Index); t != nil && a.Began > t.Last {
				j.strike(t, a, w)
			}
		}
	}
}

// compare sets Trouble.Compared for each failing shard that has a healthy shard to compare with.
// Any healthy shard will do if no second shard has begun to fail at about the same time. Otherwise,
// a healthy shard must have started since the failures began; see othersStart.
func (j *shardJudge) compare() {
	for index, s := range j.Shards {
		if s.Since > j.started && j.hasRun(index, startSlack) && !j.failed.Has(index) && j.Ledger.Find(index) == nil {
			j.started = s.Since
		}
	}

	for i := range j.Ledger.Troubles {
		t := &j.Ledger.Troubles[i]
		coincides := func(other record.Trouble) bool {
			return other.Index != t.Index && max(other.Began.Since(t.Began), t.Began.Since(other.Began)) < 2*holdTime
		}

		if j.othersStart(*t) || j.started > 0 && !slices.ContainsFunc(j.Ledger.Troubles, coincides) {
			t.Compared = cmp.Or(t.Compared, j.Now)
		} else {
			t.Compared, t.Strikes = 0, 0
		}
	}
}

// othersStart reports whether another shard has started successfully since the shard of t began to fail.
func (j *shardJudge) othersStart(t record.Trouble) bool {
	return j.started > 0 && j.started.Add(startSlack) >= t.Began
}

// strike counts a failure against a shard, unless the worker or a shared fault may have caused it.
func (j *shardJudge) strike(t *record.Trouble, a record.FailedAttempt, w record.Worker) {
	if t.IsQuarantined() {
		if t.Quarantine.Trial == 0 || a.Began.Add(startSlack) < t.Quarantine.Trial {
			return
		}
	} else {
		shared := len(j.Ledger.Troubles) >= maxTroubles || 2*len(j.Ledger.Troubles) > len(j.Shards)
		if shared || !j.isCredible(w) || t.Compared == 0 {
			return
		}

		t.Last = a.Began
		t.Strikes++
		if t.Strikes < maxStrikes || a.Began.Since(t.Compared) < failingTime || len(t.Runs) < min(2, len(j.Workers)) {
			return
		}
	}

	cause := fmt.Sprintf("its function keeps failing, last on %s", w.Node)
	if text, ok := strings.CutPrefix(w.Error, FailurePrefix(t.Index)); ok {
		cause += ": " + text
	}
	pause := min(max(j.Now.Since(t.Began)/10, minErrorPause), maxQuarantinePause)
	newest := cmp.Or(t.Quarantine.Newest, j.newestWorker())
	t.Last, t.Quarantine = a.Began, record.Quarantine{Cause: cause, Revision: j.Revision, Due: j.Now.Add(pause), Newest: newest}
}

// newestWorker returns the Run of the newest good worker that has room for a shard, or 0 if there
// is no such worker.
func (j *shardJudge) newestWorker() (run uint64) {
	for _, vacant := range j.Vacant {
		run = max(run, vacant)
	}
	return run
}

// isCredible reports whether a failure on w is evidence against the shard. Normally w must not be
// failing. But a worker is failing as soon as its only shard fails, even if the shard is to blame.
// So the failure also counts if w has run a shard well before, and no good worker has room.
func (j *shardJudge) isCredible(w record.Worker) bool {
	return !w.Failing || w.Worked && len(j.Vacant) == 0
}

// mayBeShared reports whether the failure of a shard may mean that no shard can start. That is
// possible if the shard has failed on two workers, or a good worker with room has yet to try it.
func (j *shardJudge) mayBeShared(t record.Trouble) bool {
	pending := slices.ContainsFunc(j.Vacant, func(run uint64) bool { return !slices.Contains(t.Runs, run) })
	return (len(t.Runs) > 1 || pending) && !j.othersStart(t) && !j.hasRun(t.Index, 2*t.Lasted)
}

// hasRun reports whether a shard has loaded, and has had its owner for d.
func (j *shardJudge) hasRun(index int, d time.Duration) bool {
	return j.Shards[index].Loaded && j.Now.Since(j.Shards[index].Since) >= d
}

// clearShards forgets the failures and deaths of the shards that run well.
//
// A shard that returns errors cannot run long enough to be cleared of its deaths. If other shards
// return errors too, as when a database is down, the shard is cleared at once. If it is the only
// shard with errors, its next attempt may kill the owner again. So its deaths keep counting for the
// time that it would have to run to be cleared, and for at least failingTime.
func (j *shardJudge) clearShards() {
	var cleared record.Bitmap
	severalFail := len(slices.Collect(j.failed.All())) > 1
	for index, s := range j.Shards {
		r := j.deathsOf(index)
		survived := s.Since > 0 && j.Now.Since(s.Since) >= r.clearing
		onlyFails := j.failed.Has(index) && (severalFail || j.Now.Since(r.last.At) >= max(r.clearing, failingTime))
		if r.deaths > 0 && (survived || onlyFails || j.Ledger.IsQuarantined(index)) {
			cleared = cleared.With(index)
		}
	}
	for i, d := range j.Ledger.Deaths {
		if !d.Shards.Remove(cleared) {
			j.Ledger.Deaths[i] = record.Death{Run: d.Run, Node: d.Node, At: d.At}
		}
	}
	j.forgetDeaths()

	var recovered *record.Quarantine
	j.Ledger.Troubles = slices.DeleteFunc(j.Ledger.Troubles, func(t record.Trouble) bool {
		runs := j.hasRun(t.Index, max(2*t.Lasted, minClearing))
		if runs && t.IsQuarantined() {
			recovered = &t.Quarantine
		}
		return runs
	})

	// If a shard has recovered, try the others that were quarantined only for errors. Their errors
	// may have had the same cause.
	for i, t := range j.Ledger.Troubles {
		if q := &j.Ledger.Troubles[i].Quarantine; recovered != nil && t.IsQuarantined() && q.Kills == 0 && q.Trial == 0 {
			q.Due, q.Trial, q.On, q.Together = min(q.Due, j.Now), j.Now, recovered.On, true
		}
	}
}

// beginTrial starts the trial of the quarantined shard that has been due longest. It starts none if
// another trial began less than maxTurn ago. A newly joined worker may run a version in which the
// bug is fixed. So each quarantined shard becomes due for a trial on that worker, unless the shard
// has killed a worker.
func (j *shardJudge) beginTrial() {
	var next *record.Quarantine
	busy, newest := false, j.newestWorker()
	for i, t := range j.Ledger.Troubles {
		q := &j.Ledger.Troubles[i].Quarantine
		if j.Retries[t.Index] > q.Revision {
			q.Due = min(q.Due, j.Now)
		}
		if t.IsQuarantined() && q.Kills == 0 && q.Trial == 0 && newest > q.Newest {
			q.Due, q.Newest, q.On = min(q.Due, j.Now), newest, newest
		}

		busy = busy || q.Trial > 0 && j.Now.Since(q.Trial) < maxTurn
		if t.IsQuarantined() && q.Trial == 0 && q.Due <= j.Now && (next == nil || q.Due < next.Due) {
			next = q
		}
	}

	if next != nil && !busy {
		next.Trial = j.Now
	}
}

func (j *shardJudge) verdict() (v ShardVerdict) {
	v.Ledger.Deaths = append(v.Ledger.Deaths, j.Ledger.Deaths...) // nil if it is empty
	v.Ledger.Troubles = append(v.Ledger.Troubles, j.Ledger.Troubles...)

	// Divide the suspects of a dead worker among the workers. The next worker that dies then has
	// fewer suspects.
	parts := max(len(j.Workers), 2)
	for index := range j.Shards {
		if r := j.deathsOf(index); r.suspect {
			limit := max((r.last.Suspects+parts-1)/parts, 1)
			v.Suspects = append(v.Suspects, Suspect{Index: index, Limit: limit, Waits: r.clearing <= maxTurn, Avoid: r.nodes})
		}
	}
	slices.SortStableFunc(v.Suspects, func(a, b Suspect) int { return b.Limit - a.Limit })

	for _, t := range j.Ledger.Troubles {
		switch {
		case t.Quarantine.Trial > 0:
			s := Suspect{Index: t.Index, Limit: 1, Waits: true, Trial: true, On: t.Quarantine.On}
			if t.Quarantine.Together {
				s.Limit = maxTroubles
			}
			v.Suspects = append(v.Suspects, s)
		case t.IsQuarantined():
			v.Withheld = v.Withheld.With(t.Index)
		case j.mayBeShared(t):
			v.Hold = v.Hold || j.Now.Since(t.Began) < holdTime || len(j.Ledger.Troubles) >= maxTroubles
		}
	}
	return v
}
