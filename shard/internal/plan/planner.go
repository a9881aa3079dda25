package plan

import (
	"reflect"
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

const (
	// settleTime is how long the planner waits after a worker has joined, so that workers that start
	// together cause one rebalance.
	settleTime = 300 * time.Millisecond

	// The least time between two plans for the same workers is replanPause, plus
	// replanPausePerShard for each shard of the set.
	replanPause, replanPausePerShard = 50 * time.Millisecond, 30 * time.Microsecond

	// resumeTime is how long a set waits for its MinWorkers when it resumes after a lost session.
	resumeTime = 5 * time.Second

	// The planner reviews suspects and failing shards at intervals of troubleReview, plus
	// troubleReviewPerShard for each shard of the set.
	troubleReview, troubleReviewPerShard = time.Second, 5 * replanPausePerShard

	// deathReview is how often the planner looks at the shards of workers that have died.
	deathReview = 10 * time.Second

	// A set is small if it has fewer than two shards per worker. If the planner's node runs at
	// least manySets sets, small sets are spread over the workers, even at the cost of moves.
	manySets = 4
)

// Planner is what the oldest worker remembers between two plans. The zero value has made no plan.
type Planner struct {
	settled *View // a view that needs no new plan until the ledger's next review; may be nil
	blocked string

	// These fields describe the last call of Make.
	made    time.Time
	basis   []candidate
	verdict rules.ShardVerdict
}

// Facts are what [Planner.Decide] needs besides the view.
type Facts struct {
	Leaving bool              // the planner is leaving, even if its record does not say so yet
	Last    *record.Plan      // the newest plan, even from an earlier session; nil if there is none
	Zones   map[string]string // by node
	Flaps   rules.Flaps
	Delay   time.Duration // the highest scheduling delay in the cluster
}

// Decision says whether to plan.
type Decision struct {
	Due  bool      // the caller should call Make now
	Wake time.Time // when to decide again if the view stays the same; zero for never

	view    *View
	last    *record.Plan
	roster  roster
	waits   time.Time // what Wake would be without the next review of the ledger
	reviews bool      // the workers are the same, so only a new verdict changes the plan
}

// Decide says whether a plan is due, by the rules in the package's documentation. Call it with each
// new view, and again at the Wake time of its result.
func (p *Planner) Decide(v *View, f Facts, now time.Time) Decision {
	if until, ok := p.Rests(v, now); ok {
		return Decision{Wake: until}
	}

	r := newRoster(v, f, now)
	d := Decision{view: v, last: f.Last, roster: r, waits: r.waitsUntil(now)}
	reviewAt := p.reviewAt(v)
	p.settled = nil

	var resumesAt time.Time
	starts := len(r.all) > 0 && len(r.kept) == 0
	if starts {
		p.blocked, resumesAt = r.shortage(f, now)
	}

	switch {
	case len(r.all) == 0:
		p.settled = v
	case starts && p.blocked != "":
		d.waits = Earliest(d.waits, resumesAt)
	case r.lost || hasCome(r.joinsAt, now):
		d.Due = true
	case !slices.EqualFunc(r.kept, p.basis, candidate.equal):
		pauseEnd := p.made.Add(replanPause + time.Duration(v.count)*replanPausePerShard)
		d.Due, d.waits = hasCome(pauseEnd, now), Earliest(d.waits, upcoming(pauseEnd, now))
	case hasCome(reviewAt, now):
		d.Due, d.reviews = true, true
	case d.waits.IsZero():
		p.settled = v
	}

	d.Wake = Earliest(d.waits, upcoming(reviewAt, now))
	return d
}

// Rests reports whether Decide would find no plan due, whatever the facts are. If so, the caller
// need not collect the facts. The answer holds until the returned time or, if that time is zero,
// until the view changes.
func (p *Planner) Rests(v *View, now time.Time) (until time.Time, ok bool) {
	until = p.reviewAt(v)
	return until, p.settled == v && !hasCome(until, now)
}

// reviewAt returns when to judge the shards in the ledger again, or zero if the ledger is empty.
func (p *Planner) reviewAt(v *View) time.Time {
	switch ledger := p.verdict.Ledger; {
	case p.verdict.Suspects != nil || ledger.Troubles != nil:
		return p.made.Add(troubleReview + time.Duration(v.count)*troubleReviewPerShard)
	case ledger.OpenDeaths() != nil:
		return p.made.Add(deathReview)
	case ledger.Deaths != nil: // these deaths count against no shard, and only need to expire
		return p.made.Add(rules.Memory)
	}
	return time.Time{}
}

// Make judges the shards, and returns the plan for a decision that is due. The returned time
// replaces d.Wake.
//
// If a new plan would be the same as the view's plan, Make returns the view's plan. It also returns
// that plan if the input and the view list different workers. In that case, a new plan is still due.
func (p *Planner) Make(d Decision, in Input, now time.Time) (next *record.Plan, wake time.Time) {
	v, workers := d.view, d.roster.all
	if !in.hasMembersOf(v) {
		return v.plan, d.Wake
	}

	next, p.made = v.plan, now
	verdict := rules.JudgeShards(in.setFacts(v, d.last))
	if !d.reviews || !reflect.DeepEqual(verdict, p.verdict) {
		spread := v.count < 2*len(workers) && in.RunningSets >= manySets
		made := makePlan(in.Set, in.Content, assigner{workers: workers, verdict: verdict, spread: spread}, d.last)
		in.trimLedger(made)
		if !made.IsLike(v.plan) {
			next = made
		}

		p.basis, p.verdict, p.blocked = workers, verdict, describeUnassigned(made)
		d.waits = d.roster.admitsAt // only new workers on flapping nodes are still waiting
	}

	if d.waits.IsZero() {
		p.settled = v
	}
	return next, Earliest(d.waits, p.reviewAt(v))
}

// Blocked says why shards get no owner, and what to do about it. It returns "" if nothing prevents
// their assignment.
func (p *Planner) Blocked() string { return p.blocked }

// UsesZones reports whether zones can affect the last plan, which is so if that plan has several
// workers.
func (p *Planner) UsesZones() bool { return len(p.basis) > 1 }

// NoteZones makes [Planner.Rests] report false if a worker's zone has changed after the last plan.
// This is needed because a change of zones creates no new view.
func (p *Planner) NoteZones(zones map[string]string) {
	if slices.ContainsFunc(p.basis, func(c candidate) bool { return c.zone != zones[c.node] }) {
		p.settled = nil
	}
}
