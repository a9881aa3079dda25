package peerlist

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

var seeds = flag.Int("seeds", 25, "the number of seeds of each model test")

const modelStep = 30 * time.Second

// model is a cluster of machines with lists. Its leader counts once per step, while most voters run.
type model struct {
	t    *testing.T
	rand *rand.Rand

	machines map[string]*machine
	past     []*peers.Peers // what files and caches may still have
	facts
	since   map[string]omission // as the model sees it
	leaving []string
	held    bool // by the floor
}

type machine struct {
	list           *peers.Peers
	none, fails    bool // it has no list; its server fails
	runs, wasThere bool
	claim          *peers.Peer
}

var modelNames = []string{"a", "b", "c", "d", "e", "f", "g"}

func modelPeer(name string, place int) *peers.Peer {
	i := slices.Index(modelNames, name)
	return &peers.Peer{Name: name, PID: uint32(i + 1), IPAddr: fmt.Sprintf("10.0.%d.%d", place, i+1), Port: 6000}
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 0)), machines: make(map[string]*machine), since: make(map[string]omission)}
	m.agreed = new(peers.Peers)
	for _, name := range modelNames[:1+m.rand.IntN(len(modelNames))] {
		m.agreed.Peers = append(m.agreed.Peers, modelPeer(name, 0))
	}
	for _, name := range modelNames {
		listed := ByName(m.agreed)[name] != nil
		m.machines[name] = &machine{list: m.agreed, runs: listed, wasThere: listed}
	}
	m.past, m.last.Counted = []*peers.Peers{m.agreed}, entriesOf(m.agreed).hashes()
	m.elect()
	return m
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

func (m *model) toggle(name string) {
	c := m.machines[name]
	if c.runs = !c.runs; c.runs && !c.none {
		c.claim = ByName(c.list)[name]
	}
}

// elect does what the planner does: votes stay where they are, unless their holders leave or have stopped.
func (m *model) elect() {
	names := slices.Sorted(maps.Keys(ByName(m.agreed)))
	rank := func(name string) (r int) {
		if !m.machines[name].runs {
			r += 4
		}
		if slices.Contains(m.leaving, name) {
			r += 2
		}
		if !slices.Contains(m.voters, name) {
			r++
		}
		return r
	}
	slices.SortStableFunc(names, func(a, b string) int { return rank(a) - rank(b) })
	n := min(len(names), 5, max(3, len(names)-len(m.leaving)), max(3, m.running(names)))
	m.voters = slices.Sorted(slices.Values(names[:n-(1-n%2)]))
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
	m.elect()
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
		if c.runs && !c.none && (c.fails || ByName(c.list)[p.Name] != nil) {
			m.t.Fatalf("%s was removed against its own list", p.Name)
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
				m.agreed = m.edited(m.agreed)
				m.elect()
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

// Whatever the lists say, the cluster comes to rest while they and the machines stay as they are.
func TestModelComesToRest(t *testing.T) {
	forSeeds(t, func(m *model) {
		m.machines[m.pick()].none = true
		m.disturb(true)
		m.run(45 * time.Minute)
		for range 10 {
			if voters := m.voters; m.step() {
				m.t.Fatal("the list still changes")
			} else if !slices.Equal(voters, m.voters) {
				m.t.Fatalf("the votes still move: %v, %v; %v leave", voters, m.voters, m.leaving)
			}
		}
	})
}

// Once all machines have one list, the cluster has it too, unless a command has overruled it.
func TestModelConverges(t *testing.T) {
	forSeeds(t, func(m *model) {
		m.disturb(false)
		want := m.past[len(m.past)-1]
		for _, c := range m.machines {
			c.list = want
		}
		m.startAll()
		m.run(15 * time.Minute)
		if diff := m.agreed.Diff(want); !diff.Empty() && (len(want.Peers) >= floor || !m.held) {
			m.t.Fatalf("the cluster differs: %s", diff)
		}
	})
}

// One machine with random lists, and restarts of the others, remove no node from three or more.
func TestModelOneWrongList(t *testing.T) {
	forSeeds(t, func(m *model) {
		first, wrong := m.agreed, m.pick()
		for range 40 {
			m.machines[wrong].list = m.edited(m.machines[wrong].list)
			if name := m.pick(); name != wrong && ByName(first)[name] != nil {
				m.toggle(name)
			}
			m.run(time.Duration(m.rand.IntN(25)) * modelStep)
			if diff := first.Diff(m.agreed); len(first.Peers) >= 3 && !diff.Empty() {
				m.t.Fatalf("the list of %s has changed the cluster's: %s", wrong, diff)
			}
		}
	})
}

// A command lasts while the lists stay as they are.
func TestModelKeepsCommands(t *testing.T) {
	forSeeds(t, func(m *model) {
		m.agreed = m.edited(m.agreed)
		m.elect()
		if m.run(15*time.Minute) > 0 {
			m.t.Fatal("the lists have undone the command")
		}
	})
}
