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

	// The least time between two plans for the same workers, and for each shard on top.
	replanPause, replanPausePerShard = 50 * time.Millisecond, 30 * time.Microsecond

	// resumeTime is how long a set that was interrupted waits for its MinWorkers.
	resumeTime = 5 * time.Second

	// How often the planner looks at suspects and at shards that fail, and for each shard on top.
	troubleReview, troubleReviewPerShard = time.Second, 5 * replanPausePerShard

	// deathReview is how often the planner looks at the shards of workers that have died.
	deathReview = 10 * time.Second

	// manySets is how many sets a node must run for its small ones to be spread, even by moves.
	manySets = 4
)

// Planner is what the oldest worker remembers between two plans. The zero value has made none.
type Planner struct {
	settled *View // for which only a review can become due; may be nil
	blocked string

	// Of the last call of Make.
	made    time.Time
	basis   []candidate
	verdict rules.ShardVerdict
}

// Facts are what [Planner.Decide] needs beside the view.
type Facts struct {
	Leaving bool              // the planner itself, whose record may not say so yet
	Last    *record.Plan      // the newest plan, also of an earlier session; nil if there is none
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
	waits   time.Time // Wake without the next review
	reviews bool      // the workers are the same, so only a new verdict changes the plan
}

// Decide says whether a plan is due, by the rules in the package's documentation. Call it with each
// new view, and at the time that it returns.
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

// Rests reports whether Decide would find nothing due whatever the facts are, and until when; zero for
// as long as the view stays. It saves the caller collecting them.
func (p *Planner) Rests(v *View, now time.Time) (until time.Time, ok bool) {
	until = p.reviewAt(v)
	return until, p.settled == v && !hasCome(until, now)
}

// reviewAt returns when to judge the shards in the ledger again, zero if it is empty.
func (p *Planner) reviewAt(v *View) time.Time {
	switch ledger := p.verdict.Ledger; {
	case p.verdict.Suspects != nil || ledger.Troubles != nil:
		return p.made.Add(troubleReview + time.Duration(v.count)*troubleReviewPerShard)
	case ledger.OpenDeaths() != nil:
		return p.made.Add(deathReview)
	case ledger.Deaths != nil: // closed deaths only expire
		return p.made.Add(rules.Memory)
	}
	return time.Time{}
}

// Make judges the shards, and returns the plan for a decision that is due. wake replaces d.Wake.
//
// It returns the view's plan if a new one would be the same, or if the input has other members than
// the view. In the latter case a plan stays due.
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
		d.waits = d.roster.admitsAt // the other new workers are in the plan
	}

	if d.waits.IsZero() {
		p.settled = v
	}
	return next, Earliest(d.waits, p.reviewAt(v))
}

// Blocked says why shards get no owner and what to do about it, "" if nothing keeps them from the workers.
func (p *Planner) Blocked() string { return p.blocked }

// UsesZones reports whether zones can affect the last plan: it has several workers.
func (p *Planner) UsesZones() bool { return len(p.basis) > 1 }

// NoteZones ends the planner's rest if a worker is in another zone than in the last plan. Zones change
// without a new view.
func (p *Planner) NoteZones(zones map[string]string) {
	if slices.ContainsFunc(p.basis, func(c candidate) bool { return c.zone != zones[c.node] }) {
		p.settled = nil
	}
}
