package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// scenario describes a fleet, and why its workers die.
type scenario struct {
	count, workers int
	restarts       bool          // a node returns under its name; otherwise another replaces it
	detection      time.Duration // from a death until the end of the session

	every   time.Duration // between kills from outside; 0 for none
	poisson bool          // that is only the mean
	batch   int           // further workers that each kill takes
	stable  int           // workers that are never killed from outside

	after time.Duration // from the start of a killer until its worker dies
}

const fleetTick, fleetRestart = 500 * time.Millisecond, 2 * time.Second

// fleet runs the rules and the assignment without a cluster. Shards move and load at once.
type fleet struct {
	scenario
	chance  *rand.Rand
	killers []int // the shards that kill their owners

	now, nextKill, reviewed record.Instant
	lastID                  uint64
	processes               []*process // by ID
	flaps                   rules.Flaps
	plan                    *record.Plan
	shards                  []rules.ShardFacts

	kills, crashes int           // deaths from outside, and by killers
	quarantined    record.Bitmap // at any time
}

// process is a worker of a fleet.
type process struct {
	id                    uint64
	node                  string
	joins, eligible, died record.Instant
}

func newFleet(s scenario, seed uint64) *fleet {
	f := &fleet{scenario: s, chance: rand.New(rand.NewPCG(seed, 0)), now: 1e9, flaps: make(rules.Flaps)}
	f.shards, f.nextKill = make([]rules.ShardFacts, s.count), f.now.Add(s.every)
	for range s.workers {
		f.start("", f.now)
	}
	f.replan(nil)
	return f
}

func (f *fleet) start(node string, at record.Instant) {
	if f.lastID++; node == "" || !f.restarts {
		node = fmt.Sprint("node-", f.lastID)
	}
	delay := f.flaps.Delay(node, time.UnixMilli(int64(at)))
	f.processes = append(f.processes, &process{id: f.lastID, node: node, joins: at, eligible: at.Add(delay)})
}

func (f *fleet) kill(p *process) {
	p.died = f.now
	f.flaps.Add(p.node, time.UnixMilli(int64(f.now)))
	if f.restarts {
		f.start(p.node, f.now.Add(max(fleetRestart, f.detection)))
	} else {
		f.start("", f.now.Add(fleetRestart))
	}
}

func (f *fleet) isAlive(p *process) bool { return p.died == 0 && p.joins <= f.now }

func (f *fleet) killAtRandom() {
	for range 1 + f.batch {
		victims := slices.DeleteFunc(slices.Clone(f.processes[f.stable:]), func(p *process) bool { return !f.isAlive(p) })
		if len(victims) > 0 {
			f.kill(victims[f.chance.IntN(len(victims))])
			f.kills++
		}
	}

	pause := f.every
	if f.poisson {
		pause = time.Duration(f.chance.ExpFloat64() * float64(pause))
	}
	f.nextKill = f.now.Add(pause)
}

// tick advances the time, and makes a plan if one is due.
func (f *fleet) tick() {
	if f.now = f.now.Add(fleetTick); f.every > 0 && f.now >= f.nextKill {
		f.killAtRandom()
	}
	for _, index := range f.killers {
		owner, _ := f.plan.Of(index)
		for _, p := range f.processes {
			if p.id == owner && f.isAlive(p) && f.now.Since(f.shards[index].Since) >= f.after {
				f.kill(p)
				f.crashes++
			}
		}
	}

	isLost := func(p *process) bool { return p.died > 0 && f.now.Since(p.died) >= f.detection }
	arrives := func(p *process) bool {
		return p.joins == f.now || p.eligible <= f.now && p.eligible > f.reviewed
	}
	waiting := f.plan.Workers[len(f.plan.Workers)-1].ID == 0

	switch {
	case !slices.ContainsFunc(f.processes, f.isAlive):
	case slices.ContainsFunc(f.processes, isLost):
		var losses []rules.Loss
		for _, p := range f.processes {
			if w := f.plan.Worker(p.id); isLost(p) && w.ID != 0 {
				losses = append(losses, rules.Loss{PlanWorker: w, Shards: shardsLostWith(p.id, f.content(), f.plan)})
			}
		}

		f.review()
		f.processes = slices.DeleteFunc(f.processes, isLost)
		f.replan(losses)
	case slices.ContainsFunc(f.processes, arrives) || waiting && f.now.Since(f.reviewed) >= 2*troubleReview:
		f.replan(nil)
	}
}

func (f *fleet) content() (c record.Content) {
	c.Time, c.Revision, c.Locks = uint64(f.now), uint64(f.now), slices.Grow(c.Locks, f.count)[:f.count]
	return c
}

func (f *fleet) facts(losses []rules.Loss) rules.SetFacts {
	facts := rules.SetFacts{Now: f.now, Revision: uint64(f.now), Shards: f.shards, Losses: losses}
	if f.plan != nil {
		facts.Ledger, facts.Planned = f.plan.Ledger, len(f.plan.WorkerIDs())
	}
	for _, p := range f.processes {
		if p.joins <= f.now {
			facts.Workers = append(facts.Workers, record.Worker{Node: p.node, Run: p.id})
		}
	}
	return facts
}

// review stands in for all reviews since the last plan.
func (f *fleet) review() { f.plan.Ledger = rules.JudgeShards(f.facts(nil)).Ledger }

func (f *fleet) replan(losses []rules.Loss) {
	for _, l := range losses {
		for _, index := range l.Shards {
			f.shards[index] = rules.ShardFacts{}
		}
	}

	var all, eligible []candidate
	for _, p := range f.processes {
		c := candidate{id: p.id, node: p.node, weight: 1}
		if p.joins <= f.now {
			all = append(all, c)
		}
		if p.eligible <= f.now || f.plan.Worker(p.id).ID != 0 {
			eligible = append(eligible, c)
		}
	}
	if eligible == nil {
		eligible = all
	}

	c, before, verdict := f.content(), f.plan, rules.JudgeShards(f.facts(losses))
	for index := range c.Locks {
		owner, successor := before.Of(index)
		if f.shards[index].Since == 0 {
			owner = successor
		}
		c.Locks[index] = []*state.Slot{{Member: "#" + strconv.FormatUint(owner, 10)}}
	}
	f.plan, f.reviewed = makePlan("jobs", c, assigner{workers: eligible, verdict: verdict}, before), f.now
	f.quarantined = f.quarantined.Union(verdict.Withheld)

	for index := range f.shards {
		was, _ := before.Of(index)
		if owner, _ := f.plan.Of(index); owner == 0 {
			f.shards[index] = rules.ShardFacts{}
		} else if owner != was {
			f.shards[index] = rules.ShardFacts{Since: f.now, Loaded: true}
		}
	}
}

// endure runs until so many workers were killed from outside.
func (f *fleet) endure(kills int) {
	for f.kills < kills {
		f.tick()
	}
}

// search makes n shards killers. It runs until each has been in quarantine, or for so many crashes.
func (f *fleet) search(n, crashes int) {
	f.killers = f.chance.Perm(f.count)[:n]
	for f.crashes < crashes && slices.ContainsFunc(f.killers, func(i int) bool { return !f.quarantined.Has(i) }) {
		f.tick()
	}
}

// wronged returns the sound shards that have been in quarantine.
func (f *fleet) wronged() []int {
	return slices.DeleteFunc(slices.Collect(f.quarantined.All()), func(i int) bool { return slices.Contains(f.killers, i) })
}

// Without the control group, most of these runs quarantine a shard.
func TestRandomKillsRarelyQuarantine(t *testing.T) {
	long.Test(t)
	const runs = 30
	for name, s := range map[string]scenario{
		"observers":      {count: 64, workers: 4},
		"members":        {count: 24, workers: 3, restarts: true},
		"few shards":     {count: 4, workers: 8},
		"two at a time":  {count: 64, workers: 6, batch: 1},
		"some are safe":  {count: 64, workers: 8, stable: 4},
		"slow detection": {count: 64, workers: 4, detection: 6 * time.Second},
	} {
		wrong := 0
		for seed := range uint64(runs) {
			s.every, s.poisson = []time.Duration{10 * time.Second, 30 * time.Second, 3 * time.Minute}[seed%3], seed%2 == 0
			f := newFleet(s, seed)
			f.endure(40)
			wrong += oneIf(len(f.wronged()) > 0)
		}
		if wrong > runs/10 {
			t.Errorf("%s: %d of %d runs have quarantined a shard", name, wrong, runs)
		}
	}
}

func TestKillersStandOut(t *testing.T) {
	for name, c := range map[string]struct {
		scenario
		killers, crashes int // the median of the latter at most
	}{
		"one":          {scenario{count: 64, workers: 8, after: 15 * time.Second}, 1, 8},
		"two":          {scenario{count: 24, workers: 3, restarts: true, after: time.Second}, 2, 20},
		"two slow":     {scenario{count: 64, workers: 8, after: time.Minute}, 2, 20},
		"random kills": {scenario{count: 64, workers: 8, every: 20 * time.Second, after: 4 * time.Second}, 1, 15},
	} {
		var crashes []int
		for seed := range uint64(9) {
			f := newFleet(c.scenario, seed)
			if c.every > 0 {
				f.endure(15)
			}
			f.search(c.killers, 4*c.crashes)
			crashes = append(crashes, f.crashes)
		}
		if slices.Sort(crashes); crashes[len(crashes)/2] > c.crashes || slices.Max(crashes) > 3*c.crashes {
			t.Errorf("%s: found after %v crashes", name, crashes)
		}
	}
}

func TestLedgerForgetsKills(t *testing.T) {
	f := newFleet(scenario{count: 16, workers: 4, every: 20 * time.Second}, 1)
	if f.endure(4 * rules.MaxDeaths); len(f.plan.Ledger.Deaths) > 2*rules.MaxDeaths {
		t.Errorf("the ledger has %d deaths", len(f.plan.Ledger.Deaths))
	}

	f.now = f.now.Add(rules.Memory)
	if f.review(); !f.plan.Ledger.IsEmpty() {
		t.Errorf("the ledger has %+v", f.plan.Ledger)
	}
}
