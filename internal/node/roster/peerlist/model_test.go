package peerlist

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/planner"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/peers"
)

var seeds = flag.Int("seeds", 25, "the number of seeds of each model test")

const modelStep = 30 * time.Second

// model is a cluster of machines with lists. Its leader counts once per step, while most voters run, and
// package planner chooses the voters.
type model struct {
	t    *testing.T
	rand *rand.Rand

	machines map[string]*machine
	past     []*peers.Peers // what files and caches may still have
	facts
	members []planner.Member
	lastID  uint64
	leader  uint64

	since   map[string]omission // as the model sees it
	leaving []string
	held    bool // by the floor
}

type machine struct {
	list           *peers.Peers
	none, fails    bool // it has no list; its server fails
	runs, wasThere bool
	orderly        bool      // it has announced its last stop
	stopped        time.Time // when that was
	claim          *peers.Peer
}

var modelNames = []string{"a", "b", "c", "d", "e", "f", "g"}

func modelPeer(name string, place int) *peers.Peer {
	i := slices.Index(modelNames, name)
	return &peers.Peer{Name: name, PID: uint32(i + 1), IPAddr: fmt.Sprintf("10.0.%d.%d", place, i+1), Port: 6000}
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 0)), machines: make(map[string]*machine), since: make(map[string]omission)}
	m.begin(1 + m.rand.IntN(len(modelNames)))
	return m
}

// begin forms a cluster of the first n machines.
func (m *model) begin(n int) {
	m.agreed = new(peers.Peers)
	for _, name := range modelNames[:n] {
		m.agreed.Peers = append(m.agreed.Peers, modelPeer(name, 0))
	}
	for _, name := range modelNames {
		listed := ByName(m.agreed)[name] != nil
		m.machines[name] = &machine{list: m.agreed, runs: listed, wasThere: listed}
	}
	m.past, m.last.Counted = []*peers.Peers{m.agreed}, entriesOf(m.agreed).hashes()
	m.members, m.lastID = []planner.Member{{ID: 1, Name: "a", PID: 1, Role: planner.Voter}}, 1
	m.plan()
}

func (m *model) pick() string { return modelNames[m.rand.IntN(len(modelNames))] }

// edited returns the list with a node added, removed or moved.
func (m *model) edited(list *peers.Peers) *peers.Peers {
	next, name := list.Clone(), m.pick()
	if next.Remove(name) != nil || m.rand.IntN(3) == 0 || len(next.Peers) == 0 {
		next.Peers = append(next.Peers, modelPeer(name, m.rand.IntN(2)))
	}
	return next
}

// toggle starts a machine, or stops it in order or by a crash.
func (m *model) toggle(name string) { m.turn(name, m.rand.IntN(2) == 0) }

func (m *model) turn(name string, orderly bool) {
	c := m.machines[name]
	c.orderly, c.stopped = c.runs && orderly, m.now
	if c.orderly {
		m.plan() // it hands over its vote while it still runs
	}
	if c.runs = !c.runs; c.runs && !c.none {
		c.claim = ByName(c.list)[name]
	}
	m.plan()
}

// plan admits the listed machines that run, and makes the planner's changes until there are none.
func (m *model) plan() {
	for range 20 {
		if m.observe(); 2*m.running(m.voters) <= len(m.voters) {
			return
		}

		c := planner.Cluster{Self: m.leader, ReplaceAfter: 10 * time.Minute, Leaving: m.leaving}
		for _, p := range m.agreed.Sorted() {
			c.Peers = append(c.Peers, &statepb.Peer{Name: p.Name, Pid: p.PID})
			if m.machines[p.Name].runs && slices.Contains(m.nonmembers, p.Name) {
				m.lastID++
				m.members = append(m.members, planner.Member{ID: m.lastID, Name: p.Name, PID: p.PID, Verdict: verdict.Works})
			}
		}

		c.Members = m.members
		if !m.carryOut(planner.Next(c)) {
			m.observe()
			return
		}
	}
	m.t.Fatalf("the votes keep moving: %v", m.voters)
}

// observe updates what the leader knows about the members, and elects a leader if there is none.
func (m *model) observe() {
	m.voters, m.nonmembers = nil, namesOf(m.agreed.Peers)
	var candidates []uint64
	for i := range m.members {
		member, c := &m.members[i], m.machines[m.members[i].Name]
		member.Verdict, member.Failing, member.Stopping = verdict.Works, 0, c.orderly
		if !c.runs {
			member.Verdict, member.Failing = verdict.Silent, m.now.Sub(c.stopped)
		}

		m.nonmembers = slices.DeleteFunc(m.nonmembers, func(name string) bool { return name == member.Name })
		if member.Role == planner.Voter {
			if m.voters = append(m.voters, member.Name); c.runs {
				candidates = append(candidates, member.ID)
			}
		}
	}
	if len(candidates) > 0 && !slices.Contains(candidates, m.leader) {
		m.leader = candidates[0]
	}
}

// carryOut reports whether the plan has changed anything.
func (m *model) carryOut(plan planner.Plan) bool {
	if plan.HandOver {
		i := slices.IndexFunc(m.members, func(member planner.Member) bool {
			mayLead := member.Role == planner.Voter && member.ID != m.leader && m.machines[member.Name].runs && !member.Stopping
			return mayLead && (len(plan.Successors) == 0 || slices.Contains(plan.Successors, member.ID))
		})
		if i >= 0 {
			m.leader = m.members[i].ID
		}
		return i >= 0
	}
	if plan.Change == nil {
		return false
	}

	m.members = slices.DeleteFunc(m.members, func(member planner.Member) bool { return slices.Contains(plan.Change.Removed, member.ID) })
	for i, member := range m.members {
		if slices.Contains(plan.Change.Voters, member.ID) {
			m.members[i].Role = planner.Voter
		} else if slices.Contains(plan.Change.Learners, member.ID) {
			m.members[i].Role = planner.Learner
		}
	}
	return true
}

// command is kith peers. It fails without a majority.
func (m *model) command(list *peers.Peers) {
	if 2*m.running(m.voters) > len(m.voters) {
		m.last, _ = Overrule(m.last, m.agreed, list)
		m.agreed = list
		m.plan()
	}
}

func (m *model) running(names []string) (n int) {
	for _, name := range names {
		if m.machines[name].runs {
			n++
		}
	}
	return n
}

// report returns what a machine that runs says.
func (m *model) report(name string) Report {
	c, listed := m.machines[name], ByName(m.agreed)[name]
	if sameEndpoint(c.claim, listed) {
		c.claim = nil
	}
	c.wasThere = c.wasThere || listed != nil

	switch {
	case c.none:
		return Report{None: true}
	case c.fails:
		return Report{}
	case sameEndpoint(c.claim, ByName(c.list)[name]):
		return Report{List: c.list, New: !c.wasThere, Claim: c.claim}
	}
	return Report{List: c.list, New: !c.wasThere}
}

// step counts once, checks the invariants, and reports whether the cluster's list has changed.
func (m *model) step() bool {
	m.now, m.reports = m.now.Add(modelStep), make(map[string]Report)
	for name, c := range m.machines {
		if c.runs {
			m.reports[name] = m.report(name)
		}
	}
	if 2*m.running(m.voters) <= len(m.voters) {
		m.omissions = nil
		clear(m.since)
		return false
	}

	d := decide(m.facts)
	maps.DeleteFunc(m.since, func(name string, o omission) bool { return o.runs != m.runs(name) })
	m.check(d.list)

	m.leaving, m.held = nil, false
	for _, l := range d.pending.Leaving {
		m.leaving, m.held = append(m.leaving, l.Name), m.held || l.Hold == state.HoldFloor
		if _, ok := m.since[l.Name]; !ok {
			m.since[l.Name] = omission{m.now, m.runs(l.Name)}
		}
	}
	maps.DeleteFunc(m.since, func(name string, _ omission) bool { return !slices.Contains(m.leaving, name) })

	changed := !Same(d.list, m.agreed)
	m.agreed, m.last, m.omissions = d.list, d.count, d.omissions
	m.plan()
	return changed
}

// check fails the test if the step to this list breaks the veto, a wait or the floor.
func (m *model) check(next *peers.Peers) {
	if err := next.Validate(); err != nil {
		m.t.Fatal(err)
	}

	diff := m.agreed.Diff(next)
	for _, e := range diff.Changed {
		c := m.machines[e.New.Name]
		if own := ByName(c.list)[e.New.Name]; c.runs && !c.none && (c.fails || own != nil && !sameEndpoint(own, e.New)) {
			m.t.Fatalf("%s was moved against its own list", e.New.Name)
		}
	}

	for _, p := range diff.Removed {
		c := m.machines[p.Name]
		if c.runs && !c.none && (c.fails && !slices.Contains(m.nonmembers, p.Name) || !c.fails && ByName(c.list)[p.Name] != nil) {
			m.t.Fatalf("%s was removed against its own list", p.Name)
		}

		if slices.Contains(m.nonmembers, p.Name) {
			continue
		}
		o, waited := m.since[p.Name]
		if d := m.now.Sub(o.since); !waited || d < 90*time.Second || !c.runs && d < 10*time.Minute {
			m.t.Fatalf("%s was removed too early", p.Name)
		}
		if n := m.running(slices.Collect(maps.Keys(ByName(next)))); n < 3 {
			m.t.Fatalf("the removal of %s leaves %d running nodes", p.Name, n)
		}
	}
}

func (m *model) run(d time.Duration) (changes int) {
	for range d / modelStep {
		if m.step() {
			changes++
		}
	}
	return changes
}

// disturb makes random files, caches, restarts and commands.
func (m *model) disturb(commands bool) {
	for range 40 {
		c := m.machines[m.pick()]
		switch m.rand.IntN(8) {
		case 0, 1: // a new list reaches most machines
			m.past = append(m.past, m.edited(m.past[len(m.past)-1]))
			for _, name := range modelNames {
				if m.rand.IntN(4) > 0 {
					m.machines[name].list = m.past[len(m.past)-1]
				}
			}
		case 2:
			c.list = m.past[m.rand.IntN(len(m.past))]
		case 3:
			c.list = m.edited(c.list)
		case 4:
			c.fails = m.rand.IntN(3) == 0
		case 5, 6:
			m.toggle(m.pick())
		case 7:
			if commands {
				m.command(m.edited(m.agreed))
			}
		}
		m.run(time.Duration(m.rand.IntN(8)) * modelStep)
	}
}

func (m *model) startAll() {
	for _, name := range modelNames {
		if m.machines[name].fails = false; !m.machines[name].runs {
			m.toggle(name)
		}
	}
}

func forSeeds(t *testing.T, test func(m *model)) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(newModel(t, seed)) })
	}
}
