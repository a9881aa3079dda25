package shard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// A shard is a suspect after suspectDeaths of its owners on different nodes, or after loneDeaths
	// on one. It is accused after provenDeaths as the only suspect, and quarantined if it then
	// stands out from other deaths: see standsOut.
	suspectDeaths, loneDeaths, provenDeaths = 3, 5, 2

	// A shard is cleared when it has run twice as long as it took to fail, and at least minClearing.
	// A suspect waits for its turn only if that is at most maxTurn.
	minClearing, maxTurn = 5 * time.Second, time.Minute

	// failingTime is how long a shard must keep failing after another has started well. A shard that
	// fails alone also keeps its deaths for at least that long.
	failingTime = 30 * time.Second
	// startSlack is how far apart two shards may start and still be compared.
	startSlack = 2 * time.Second
	// holdTime is how long no shard moves after a failure that may be shared.
	holdTime = 5 * time.Minute

	// The pause of a shard in quarantine. After deaths it grows fourfold from minDeathPause. Errors
	// harm no other shard, so after those it is a tenth of the time in quarantine.
	minDeathPause, minErrorPause, maxQuarantinePause = 15 * time.Second, time.Minute, time.Hour

	// A ledger has at most so many open deaths, as many closed ones, and so many shards with errors.
	maxDeaths, maxTroubles = 32, 32
)

// shardJudge is the state of judgeShards. It changes its own copy of the ledger.
type shardJudge struct {
	setFacts
	failed  bitmap  // on any worker
	started instant // the latest start of a shard that runs well; 0 for none
	oneNode bool    // has all workers, and has had all deaths
}

// judgeShards is the part of judge that concerns the shards.
func judgeShards(f setFacts) shardVerdict {
	j := &shardJudge{setFacts: f}
	j.ledger = ledger{slices.Clone(f.ledger.Deaths), slices.Clone(f.ledger.Troubles)}
	for i, d := range j.ledger.Deaths {
		j.ledger.Deaths[i].Shards = slices.Clone(d.Shards)
	}

	nodes := make(map[string]bool)
	for _, w := range f.workers {
		nodes[w.Node], j.failed = true, j.failed.union(w.Failed)
	}
	for _, l := range f.losses {
		nodes[l.Node] = true
	}
	for _, d := range j.ledger.openDeaths() {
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

// open returns the trouble of a shard, which it adds if there is none.
func (j *shardJudge) open(index int, began instant) *trouble {
	if j.ledger.find(index) == nil {
		j.ledger.Troubles = append(j.ledger.Troubles, trouble{Index: index, Began: began})
	}
	return j.ledger.find(index)
}

// countErrors adds the failures that the workers report. It sees each of them several times.
func (j *shardJudge) countErrors() {
	for _, w := range j.workers {
		for _, a := range w.Recent {
			if j.ledger.find(a.Index) == nil && len(j.ledger.Troubles) >= maxTroubles {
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
	for _, w := range j.workers {
		for _, a := range w.Recent {
			if t := j.ledger.find(a.Index); t != nil && a.Began > t.Last {
				j.strike(t, a, w)
			}
		}
	}
}

// compare notes the shards that fail while others start well. If none starts, it is enough that the
// others run, and that no second shard has begun to fail at about the same time.
func (j *shardJudge) compare() {
	for index, s := range j.shards {
		if s.since > j.started && j.hasRun(index, startSlack) && !j.failed.has(index) && j.ledger.find(index) == nil {
			j.started = s.since
		}
	}

	for i := range j.ledger.Troubles {
		t := &j.ledger.Troubles[i]
		coincides := func(other trouble) bool {
			return other.Index != t.Index && max(other.Began.since(t.Began), t.Began.since(other.Began)) < 2*holdTime
		}

		if j.othersStart(*t) || j.started > 0 && !slices.ContainsFunc(j.ledger.Troubles, coincides) {
			t.Compared = cmp.Or(t.Compared, j.now)
		} else {
			t.Compared, t.Strikes = 0, 0
		}
	}
}

// othersStart reports whether another shard has started well since one has begun to fail.
func (j *shardJudge) othersStart(t trouble) bool {
	return j.started > 0 && j.started.add(startSlack) >= t.Began
}

// strike counts a failure against a shard, unless the worker or a shared fault may have caused it.
func (j *shardJudge) strike(t *trouble, a failedAttempt, w workerRecord) {
	if t.isQuarantined() {
		if t.Quarantine.Trial == 0 || a.Began.add(startSlack) < t.Quarantine.Trial {
			return
		}
	} else {
		shared := len(j.ledger.Troubles) >= maxTroubles || 2*len(j.ledger.Troubles) > len(j.shards)
		if shared || !j.isCredible(w) || t.Compared == 0 {
			return
		}

		t.Last = a.Began
		t.Strikes++
		if t.Strikes < maxStrikes || a.Began.since(t.Compared) < failingTime || len(t.Runs) < min(2, len(j.workers)) {
			return
		}
	}

	cause := fmt.Sprintf("its function keeps failing, last on %s", w.Node)
	if text, ok := strings.CutPrefix(w.Error, failurePrefix(t.Index)); ok {
		cause += ": " + text
	}
	pause := min(max(j.now.since(t.Began)/10, minErrorPause), maxQuarantinePause)
	newest := cmp.Or(t.Quarantine.Newest, j.newestWorker())
	t.Last, t.Quarantine = a.Began, quarantine{Cause: cause, Revision: j.revision, Due: j.now.add(pause), Newest: newest}
}

// newestWorker returns the Run of the last one to join among the workers that can try a shard, or 0.
func (j *shardJudge) newestWorker() (run uint64) {
	for _, vacant := range j.vacant {
		run = max(run, vacant)
	}
	return run
}

// isCredible reports whether a failure on w says something about the shard. A worker is failing as
// soon as its only shard fails, so it also counts if it has worked and the good workers are full.
func (j *shardJudge) isCredible(w workerRecord) bool {
	return !w.Failing || w.Worked && len(j.vacant) == 0
}

// mayBeShared reports whether the failure of a shard may mean that none can start: it has failed on
// two workers, or a second one has yet to try it.
func (j *shardJudge) mayBeShared(t trouble) bool {
	pending := slices.ContainsFunc(j.vacant, func(run uint64) bool { return !slices.Contains(t.Runs, run) })
	return (len(t.Runs) > 1 || pending) && !j.othersStart(t) && !j.hasRun(t.Index, 2*t.Lasted)
}

// hasRun reports whether a shard has loaded, and has had its owner for d.
func (j *shardJudge) hasRun(index int, d time.Duration) bool {
	return j.shards[index].loaded && j.now.since(j.shards[index].since) >= d
}

// clearShards forgets the failures and deaths of the shards that run well.
//
// A shard that fails cannot show that. If others fail too, as without a database, its error clears it
// of deaths. Alone, it may kill in its next attempt, and keeps them as long as it would have to run.
func (j *shardJudge) clearShards() {
	var cleared bitmap
	severalFail := len(slices.Collect(j.failed.all())) > 1
	for index, s := range j.shards {
		r := j.deathsOf(index)
		survived := s.since > 0 && j.now.since(s.since) >= r.clearing
		onlyFails := j.failed.has(index) && (severalFail || j.now.since(r.last.At) >= max(r.clearing, failingTime))
		if r.deaths > 0 && (survived || onlyFails || j.ledger.isQuarantined(index)) {
			cleared = cleared.with(index)
		}
	}
	for i, d := range j.ledger.Deaths {
		if !d.Shards.remove(cleared) {
			j.ledger.Deaths[i] = death{Run: d.Run, Node: d.Node, At: d.At}
		}
	}
	j.forgetDeaths()

	var recovered *quarantine
	j.ledger.Troubles = slices.DeleteFunc(j.ledger.Troubles, func(t trouble) bool {
		runs := j.hasRun(t.Index, max(2*t.Lasted, minClearing))
		if runs && t.isQuarantined() {
			recovered = &t.Quarantine
		}
		return runs
	})

	for i, t := range j.ledger.Troubles { // the others may have had the same cause
		if q := &j.ledger.Troubles[i].Quarantine; recovered != nil && t.isQuarantined() && q.Kills == 0 && q.Trial == 0 {
			q.Due, q.Trial, q.On, q.Together = min(q.Due, j.now), j.now, recovered.On, true
		}
	}
}

// beginTrial tries the shard in quarantine that has been due longest, unless another has its turn.
// A worker that has joined may have a fix, so it tries each shard that has killed none.
func (j *shardJudge) beginTrial() {
	var next *quarantine
	busy, newest := false, j.newestWorker()
	for i, t := range j.ledger.Troubles {
		q := &j.ledger.Troubles[i].Quarantine
		if j.retries[t.Index] > q.Revision {
			q.Due = min(q.Due, j.now)
		}
		if t.isQuarantined() && q.Kills == 0 && q.Trial == 0 && newest > q.Newest {
			q.Due, q.Newest, q.On = min(q.Due, j.now), newest, newest
		}

		busy = busy || q.Trial > 0 && j.now.since(q.Trial) < maxTurn
		if t.isQuarantined() && q.Trial == 0 && q.Due <= j.now && (next == nil || q.Due < next.Due) {
			next = q
		}
	}

	if next != nil && !busy {
		next.Trial = j.now
	}
}

func (j *shardJudge) verdict() (v shardVerdict) {
	v.ledger.Deaths = append(v.ledger.Deaths, j.ledger.Deaths...) // nil if it is empty
	v.ledger.Troubles = append(v.ledger.Troubles, j.ledger.Troubles...)

	// The suspects of a death are divided among the workers, so each further death leaves fewer.
	parts := max(len(j.workers), 2)
	for index := range j.shards {
		if r := j.deathsOf(index); r.suspect {
			limit := max((r.last.Suspects+parts-1)/parts, 1)
			v.suspects = append(v.suspects, suspect{index: index, limit: limit, waits: r.clearing <= maxTurn, avoid: r.nodes})
		}
	}
	slices.SortStableFunc(v.suspects, func(a, b suspect) int { return b.limit - a.limit })

	for _, t := range j.ledger.Troubles {
		switch {
		case t.Quarantine.Trial > 0:
			s := suspect{index: t.Index, limit: 1, waits: true, trial: true, on: t.Quarantine.On}
			if t.Quarantine.Together {
				s.limit = maxTroubles
			}
			v.suspects = append(v.suspects, s)
		case t.isQuarantined():
			v.withheld = v.withheld.with(t.Index)
		case j.mayBeShared(t):
			v.hold = v.hold || j.now.since(t.Began) < holdTime || len(j.ledger.Troubles) >= maxTroubles
		}
	}
	return v
}
