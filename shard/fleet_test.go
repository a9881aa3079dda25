package shard

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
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

// fleet runs the rules and the placement without a cluster. Shards move and load at once.
type fleet struct {
	scenario
	chance  *rand.Rand
	killers []int // the shards that kill their owners

	now, nextKill, reviewed instant
	lastID                  uint64
	processes               []*process // by ID
	flaps                   flaps
	plan                    *plan
	shards                  []shardFacts

	kills, crashes int    // deaths from outside, and by killers
	quarantined    bitmap // at any time
}

// process is a worker of a fleet.
type process struct {
	id                    uint64
	node                  string
	joins, eligible, died instant
}

func newFleet(s scenario, seed uint64) *fleet {
	f := &fleet{scenario: s, chance: rand.New(rand.NewPCG(seed, 0)), now: 1e9, flaps: make(flaps)}
	f.shards, f.nextKill = make([]shardFacts, s.count), f.now.add(s.every)
	for range s.workers {
		f.start("", f.now)
	}
	f.replan(nil)
	return f
}

func (f *fleet) start(node string, at instant) {
	if f.lastID++; node == "" || !f.restarts {
		node = fmt.Sprint("node-", f.lastID)
	}
	delay := f.flaps.delay(node, time.UnixMilli(int64(at)))
	f.processes = append(f.processes, &process{id: f.lastID, node: node, joins: at, eligible: at.add(delay)})
}

func (f *fleet) kill(p *process) {
	p.died = f.now
	f.flaps.add(p.node, time.UnixMilli(int64(f.now)))
	if f.restarts {
		f.start(p.node, f.now.add(max(fleetRestart, f.detection)))
	} else {
		f.start("", f.now.add(fleetRestart))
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
	f.nextKill = f.now.add(pause)
}

// tick advances the time, and makes a plan if one is due.
func (f *fleet) tick() {
	if f.now = f.now.add(fleetTick); f.every > 0 && f.now >= f.nextKill {
		f.killAtRandom()
	}
	for _, index := range f.killers {
		owner, _ := f.plan.of(index)
		for _, p := range f.processes {
			if p.id == owner && f.isAlive(p) && f.now.since(f.shards[index].since) >= f.after {
				f.kill(p)
				f.crashes++
			}
		}
	}

	isLost := func(p *process) bool { return p.died > 0 && f.now.since(p.died) >= f.detection }
	arrives := func(p *process) bool {
		return p.joins == f.now || p.eligible <= f.now && p.eligible > f.reviewed
	}
	waiting := f.plan.Workers[len(f.plan.Workers)-1].ID == 0

	switch {
	case !slices.ContainsFunc(f.processes, f.isAlive):
	case slices.ContainsFunc(f.processes, isLost):
		var losses []loss
		for _, p := range f.processes {
			if w := f.plan.worker(p.id); isLost(p) && w.ID != 0 {
				losses = append(losses, loss{w, shardsLostWith(p.id, f.content(), f.plan)})
			}
		}

		f.review()
		f.processes = slices.DeleteFunc(f.processes, isLost)
		f.replan(losses)
	case slices.ContainsFunc(f.processes, arrives) || waiting && f.now.since(f.reviewed) >= 2*reviewInterval:
		f.replan(nil)
	}
}

func (f *fleet) content() (c content) {
	c.time, c.revision, c.locks = uint64(f.now), uint64(f.now), slices.Grow(c.locks, f.count)[:f.count]
	return c
}

func (f *fleet) facts(losses []loss) setFacts {
	facts := setFacts{now: f.now, revision: uint64(f.now), shards: f.shards, losses: losses}
	if f.plan != nil {
		facts.ledger, facts.planned = f.plan.Ledger, len(f.plan.workerIDs())
	}
	for _, p := range f.processes {
		if p.joins <= f.now {
			facts.workers = append(facts.workers, workerRecord{Node: p.node, Run: p.id})
		}
	}
	return facts
}

// review stands in for all reviews since the last plan.
func (f *fleet) review() { f.plan.Ledger = judgeShards(f.facts(nil)).ledger }

func (f *fleet) replan(losses []loss) {
	for _, l := range losses {
		for _, index := range l.shards {
			f.shards[index] = shardFacts{}
		}
	}

	var all, eligible []candidate
	for _, p := range f.processes {
		c := candidate{id: p.id, node: p.node, weight: 1}
		if p.joins <= f.now {
			all = append(all, c)
		}
		if p.eligible <= f.now || f.plan.worker(p.id).ID != 0 {
			eligible = append(eligible, c)
		}
	}
	if eligible == nil {
		eligible = all
	}

	c, before, verdict := f.content(), f.plan, judgeShards(f.facts(losses))
	for index := range c.locks {
		owner, successor := before.of(index)
		if f.shards[index].since == 0 {
			owner = successor
		}
		c.locks[index] = []*state.Slot{{Member: "#" + strconv.FormatUint(owner, 10)}}
	}
	f.plan, f.reviewed = makePlan("jobs", c, placement{workers: eligible, verdict: verdict}, before), f.now
	f.quarantined = f.quarantined.union(verdict.withheld)

	for index := range f.shards {
		was, _ := before.of(index)
		if owner, _ := f.plan.of(index); owner == 0 {
			f.shards[index] = shardFacts{}
		} else if owner != was {
			f.shards[index] = shardFacts{since: f.now, loaded: true}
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
	for f.crashes < crashes && slices.ContainsFunc(f.killers, func(i int) bool { return !f.quarantined.has(i) }) {
		f.tick()
	}
}

// wronged returns the sound shards that have been in quarantine.
func (f *fleet) wronged() []int {
	return slices.DeleteFunc(slices.Collect(f.quarantined.all()), func(i int) bool { return slices.Contains(f.killers, i) })
}
