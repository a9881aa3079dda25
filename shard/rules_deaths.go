package shard

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/retry"
)

// deathRecord sums up the deaths of a shard's owners.
type deathRecord struct {
	deaths, proven int
	nodes          []string
	last           death
	suspect        bool
	clearing       time.Duration // how long it must run to be cleared
}

func (r deathRecord) isAccused() bool { return r.proven >= provenDeaths }

func (j *shardJudge) deathsOf(index int) (r deathRecord) {
	for _, d := range j.ledger.Deaths {
		if !d.Shards.has(index) {
			continue
		}

		if r.deaths++; r.deaths == 1 { // before that it may have run for months
			d.Lasted = 0
		} else {
			r.clearing = min(max(2*d.Lasted, 2*r.last.Lasted, minClearing), memory)
		}
		if d.Proven {
			r.proven++
		}
		if !slices.Contains(r.nodes, d.Node) {
			r.nodes = append(r.nodes, d.Node)
		}
		r.last = d
	}

	r.clearing = cmp.Or(r.clearing, memory)
	r.suspect = r.deaths >= suspectDeaths && len(r.nodes) > 1 || r.deaths >= loneDeaths
	if j.oneNode { // there is no other node to compare with, so only a crash loop counts
		r.clearing = min(r.clearing, maxProof)
	}
	return r
}

// suspectsAmong returns those of the shards that are suspects or in quarantine.
func (j *shardJudge) suspectsAmong(shards []int) []int {
	return slices.DeleteFunc(slices.Clone(shards), func(i int) bool { return !j.deathsOf(i).suspect && !j.ledger.isQuarantined(i) })
}

// skipOutage keeps a time without workers, such as a loss of the quorum, from counting as time that
// a shard took to kill its owner. It moves the earlier events forward by that time. The workers that
// are back know how long it was.
func (j *shardJudge) skipOutage() {
	var absences []time.Duration
	for _, w := range j.workers {
		if w.Absent > 0 && slices.ContainsFunc(j.losses, func(l loss) bool { return l.run() == w.Run }) {
			absences = append(absences, w.Absent)
		}
	}
	if len(j.losses) < j.planned || absences == nil {
		return
	}

	outage := slices.Min(absences)
	for i, d := range j.ledger.Deaths {
		j.ledger.Deaths[i].At = min(d.At.add(outage), j.now)
	}
	j.losses = slices.Clone(j.losses)
	for i, l := range j.losses {
		j.losses[i].Suspected = l.Suspected.add(outage)
	}
}

// countDeaths adds the losses to the ledger. A worker that is back has only lost its session.
func (j *shardJudge) countDeaths() {
	lives := func(run uint64) bool {
		return slices.ContainsFunc(j.workers, func(w workerRecord) bool { return w.Run == run })
	}
	j.ledger.Deaths = slices.DeleteFunc(j.ledger.Deaths, func(d death) bool { return lives(d.Run) })

	// Without a new plan, a shard can kill only its owner and its successor.
	dead := slices.DeleteFunc(slices.Clone(j.losses), func(l loss) bool { return lives(l.run()) })
	if shared := len(dead) == j.planned && j.planned > 2; !shared {
		for _, l := range dead {
			j.addDeath(l)
		}
	}
}

// addDeath counts a death against the shards of a worker. If it had suspects, it spares those without
// an earlier death, so that the search narrows. A trial in quarantine takes all the blame.
func (j *shardJudge) addDeath(l loss) {
	suspects := j.suspectsAmong(l.shards)
	trial := len(suspects) == 1 && j.ledger.isQuarantined(suspects[0])

	d := death{Run: l.run(), Node: l.Node, At: j.now}
	var started instant
	for _, index := range l.shards {
		if r := j.deathsOf(index); len(suspects) == 0 || r.deaths > 0 && !trial || j.ledger.isQuarantined(index) {
			d.Shards, started = d.Shards.with(index), max(started, r.last.At)
		}
	}
	if len(suspects) > 0 {
		started = max(started, l.Suspected)
	}
	d.Lasted = min(j.now.since(started), memory)

	j.ledger.Deaths = append(j.ledger.Deaths, d)
	added := &j.ledger.Deaths[len(j.ledger.Deaths)-1]
	added.Suspects = len(j.suspectsAmong(l.shards))
	if added.Proven = len(suspects) == 1 && added.Suspects == 1; !added.Proven {
		j.separate(suspects)
		return
	}

	index := suspects[0]
	if r := j.deathsOf(index); trial || r.isAccused() && j.standsOut(index) {
		t := j.open(index, j.now)
		if r.deaths > 1 {
			t.Lasted = r.clearing / 2
		}
		t.Lasted = max(t.Lasted, min(d.Lasted, r.clearing/2))

		kills := t.Quarantine.Kills + 1
		pause := retry.Backoff{Min: minDeathPause, Max: maxQuarantinePause}.After(2*kills - 1)
		cause := fmt.Sprintf("its owners keep dying, the last on %s", l.Node)
		t.Quarantine = quarantine{Cause: cause, Kills: kills, Revision: j.revision, Due: j.now.add(pause)}

		// It explains its deaths, so they count against no other shard.
		j.ledger.Deaths = slices.DeleteFunc(j.ledger.Deaths, func(d death) bool { return d.Shards.has(index) })
	}
}

// separate ends the trials of shards whose worker has died while they were tried together. From now
// on each is tried alone.
func (j *shardJudge) separate(shards []int) {
	for _, index := range shards {
		if t := j.ledger.find(index); t != nil && t.Quarantine.Together {
			t.Quarantine = quarantine{Cause: t.Quarantine.Cause, Kills: 1, Revision: j.revision, Due: j.now.add(minDeathPause)}
		}
	}
}

// forgetDeaths drops the oldest deaths, and all closed ones once workers have stopped dying. A closed
// death never displaces an open one.
func (j *shardJudge) forgetDeaths() {
	all, open := j.ledger.Deaths, len(j.ledger.openDeaths())
	j.ledger.Deaths = nil
	for i, d := range all {
		keep := len(all)-i <= maxDeaths && j.now.since(all[len(all)-1].At) < memory
		if !d.isClosed() {
			keep = open <= maxDeaths
			open--
		}
		if keep {
			j.ledger.Deaths = append(j.ledger.Deaths, d)
		}
	}
}
