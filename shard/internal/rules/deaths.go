package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/shard/internal/record"
)

// deathRecord sums up the deaths of a shard's owners.
type deathRecord struct {
	deaths, proven int
	nodes          []string
	last           record.Death
	suspect        bool
	clearing       time.Duration // how long the shard must run to be cleared of its deaths
}

func (r deathRecord) isAccused() bool { return r.proven >= provenDeaths }

func (j *shardJudge) deathsOf(index int) (r deathRecord) {
	for _, d := range j.Ledger.Deaths {
		if !d.Shards.Has(index) {
			continue
		}

		// Ignore how long the shard lasted before its first death: it may have run well for months.
		if r.deaths++; r.deaths == 1 {
			d.Lasted = 0
		} else {
			r.clearing = min(max(2*d.Lasted, 2*r.last.Lasted, minClearing), Memory)
		}
		if d.Proven {
			r.proven++
		}
		if !slices.Contains(r.nodes, d.Node) {
			r.nodes = append(r.nodes, d.Node)
		}
		r.last = d
	}

	r.clearing = cmp.Or(r.clearing, Memory)
	r.suspect = r.deaths >= suspectDeaths && len(r.nodes) > 1 || r.deaths >= loneDeaths
	if j.oneNode { // there is no other node to compare with, so only a crash loop counts
		r.clearing = min(r.clearing, maxProof)
	}
	return r
}

// suspectsAmong returns the given shards that are suspects or in quarantine. A suspect is a shard
// whose owners have died often enough that it may be what kills them.
func (j *shardJudge) suspectsAmong(shards []int) []int {
	return slices.DeleteFunc(slices.Clone(shards), func(i int) bool { return !j.deathsOf(i).suspect && !j.Ledger.IsQuarantined(i) })
}

// skipOutage excludes an outage from the measure of how long a shard took to kill its owner. An
// outage is a period without workers, as after a loss of the quorum. The workers that have joined
// again report its length. skipOutage moves two kinds of timestamps forward by that length: when
// each earlier death happened, and when each lost worker last got a suspect.
func (j *shardJudge) skipOutage() {
	var absences []time.Duration
	for _, w := range j.Workers {
		if w.Absent > 0 && slices.ContainsFunc(j.Losses, func(l Loss) bool { return l.FirstID() == w.Run }) {
			absences = append(absences, w.Absent)
		}
	}
	if len(j.Losses) < j.Planned || absences == nil {
		return
	}

	outage := slices.Min(absences)
	for i, d := range j.Ledger.Deaths {
		j.Ledger.Deaths[i].At = min(d.At.Add(outage), j.Now)
	}
	j.Losses = slices.Clone(j.Losses)
	for i, l := range j.Losses {
		j.Losses[i].Suspected = l.Suspected.Add(outage)
	}
}

// countDeaths adds the lost workers to the ledger as deaths. If a worker has joined again, it had
// only lost its session, so its death is removed.
func (j *shardJudge) countDeaths() {
	lives := func(run uint64) bool {
		return slices.ContainsFunc(j.Workers, func(w record.Worker) bool { return w.Run == run })
	}
	j.Ledger.Deaths = slices.DeleteFunc(j.Ledger.Deaths, func(d record.Death) bool { return lives(d.Run) })

	// Without a new plan, a shard can kill only its owner and its successor. So if a set has three
	// or more workers and loses all of them at once, no shard is to blame.
	dead := slices.DeleteFunc(slices.Clone(j.Losses), func(l Loss) bool { return lives(l.FirstID()) })
	if shared := len(dead) == j.Planned && j.Planned > 2; !shared {
		for _, l := range dead {
			j.addDeath(l)
		}
	}
}

// addDeath counts a death against the shards of a lost worker. If the worker had suspects, the
// death counts only against shards that have an earlier death or are quarantined. That narrows the
// search for the shard that kills its owners. If the only suspect was a quarantined shard on trial,
// the death counts against that shard alone.
func (j *shardJudge) addDeath(l Loss) {
	suspects := j.suspectsAmong(l.Shards)
	trial := len(suspects) == 1 && j.Ledger.IsQuarantined(suspects[0])

	d := record.Death{Run: l.FirstID(), Node: l.Node, At: j.Now}
	var started record.Instant
	for _, index := range l.Shards {
		if r := j.deathsOf(index); len(suspects) == 0 || r.deaths > 0 && !trial || j.Ledger.IsQuarantined(index) {
			d.Shards, started = d.Shards.With(index), max(started, r.last.At)
		}
	}
	if len(suspects) > 0 {
		started = max(started, l.Suspected)
	}
	d.Lasted = min(j.Now.Since(started), Memory)

	j.Ledger.Deaths = append(j.Ledger.Deaths, d)
	added := &j.Ledger.Deaths[len(j.Ledger.Deaths)-1]
	added.Suspects = len(j.suspectsAmong(l.Shards))
	if added.Proven = len(suspects) == 1 && added.Suspects == 1; !added.Proven {
		j.separate(suspects)
		return
	}

	index := suspects[0]
	if r := j.deathsOf(index); trial || r.isAccused() && j.standsOut(index) {
		t := j.open(index, j.Now)
		if r.deaths > 1 {
			t.Lasted = r.clearing / 2
		}
		t.Lasted = max(t.Lasted, min(d.Lasted, r.clearing/2))

		kills := t.Quarantine.Kills + 1
		pause := retry.Backoff{Min: minDeathPause, Max: maxQuarantinePause}.After(2*kills - 1)
		cause := fmt.Sprintf("its owners keep dying, the last on %s", l.Node)
		t.Quarantine = record.Quarantine{Cause: cause, Kills: kills, Revision: j.Revision, Due: j.Now.Add(pause)}

		// The quarantined shard is taken as the cause of these deaths. Remove them, so that they
		// count against no other shard.
		j.Ledger.Deaths = slices.DeleteFunc(j.Ledger.Deaths, func(d record.Death) bool { return d.Shards.Has(index) })
	}
}

// separate ends the trials of shards whose worker has died while they were tried together. From now
// on, each of these shards is tried alone.
func (j *shardJudge) separate(shards []int) {
	for _, index := range shards {
		if t := j.Ledger.Find(index); t != nil && t.Quarantine.Together {
			t.Quarantine = record.Quarantine{Cause: t.Quarantine.Cause, Kills: 1, Revision: j.Revision, Due: j.Now.Add(minDeathPause)}
		}
	}
}

// forgetDeaths limits the deaths in the ledger. A death is open while it counts against a shard,
// and closed afterwards. The latest MaxDeaths open deaths always stay. A closed death stays only
// while it is among the latest MaxDeaths of all deaths. All closed deaths are dropped when no
// worker has died for 15 minutes (the constant Memory).
func (j *shardJudge) forgetDeaths() {
	all, open := j.Ledger.Deaths, len(j.Ledger.OpenDeaths())
	j.Ledger.Deaths = nil
	for i, d := range all {
		keep := len(all)-i <= MaxDeaths && j.Now.Since(all[len(all)-1].At) < Memory
		if !d.IsClosed() {
			keep = open <= MaxDeaths
			open--
		}
		if keep {
			j.Ledger.Deaths = append(j.Ledger.Deaths, d)
		}
	}
}
