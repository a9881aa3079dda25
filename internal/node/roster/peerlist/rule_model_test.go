package peerlist

import (
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/peers"
)

// Whatever the lists say, the cluster comes to rest while they and the machines stay as they are.
func TestModelComesToRest(t *testing.T) {
	forSeeds(t, func(m *model) {
		m.machines[m.pick()].none = true
		m.disturb(true)
		m.run(45 * time.Minute)
		m.checkRest()
	})
}

func (m *model) checkRest() {
	for range 10 {
		if voters, count := m.voters, m.last; m.step() {
			m.t.Fatal("the list still changes")
		} else if !slices.Equal(voters, m.voters) {
			m.t.Fatalf("the votes still move: %v, %v; %v leave", voters, m.voters, m.leaving)
		} else if !count.Equal(m.last) {
			m.t.Fatalf("the count still changes: %+v, %+v", count, m.last)
		}
	}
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
		if m.command(m.edited(m.agreed)); m.rand.IntN(2) == 0 {
			m.last.Commanded = nil // a join leaves no note
		}
		if m.run(15*time.Minute) > 0 {
			m.t.Fatal("the lists have undone the command")
		}
	})
}

// Edits reach only some machines. Neither time nor restarts undo what the cluster has taken from them,
// while a member's list has it.
func TestModelPartialRollOut(t *testing.T) {
	forSeeds(t, func(m *model) {
		m.begin(2 + m.rand.IntN(5))
		first, list, unedited := m.agreed, m.agreed, slices.Clone(modelNames)
		m.rand.Shuffle(len(unedited), func(i, j int) { unedited[i], unedited[j] = unedited[j], unedited[i] })

		for range 2 {
			n := 1 + m.rand.IntN(2)
			list, unedited = m.rollOut(list, unedited[:n]), unedited[n:]
			m.runWithoutUndo(first, 3*time.Minute)

			for _, name := range modelNames {
				if m.machines[name].runs {
					m.turn(name, m.rand.IntN(4) > 0)
					m.runWithoutUndo(first, []time.Duration{modelStep, modelStep, modelStep, 11 * time.Minute}[m.rand.IntN(4)])
					m.turn(name, false)
					m.runWithoutUndo(first, modelStep)
				}
			}
		}
		m.runWithoutUndo(first, 5*time.Minute)
		m.checkRest()
	})
}

// rollOut adds or removes the named peers, and changes the metadata. The play misses some machines, and a
// command may precede it. It returns the new list.
func (m *model) rollOut(before *peers.Peers, names []string) *peers.Peers {
	edit := func(list *peers.Peers) *peers.Peers {
		list = list.Clone()
		for _, name := range names {
			if ByName(before)[name] == nil {
				list.Peers = append(list.Peers, modelPeer(name, 0))
			} else if len(list.Peers) > 1 {
				_ = list.Remove(name) // it is listed
			}
		}
		return list
	}

	list := edit(before)
	list.Info = map[string]any{"edited": true}
	if m.rand.IntN(2) == 0 {
		m.command(edit(m.agreed))
	}
	for _, name := range modelNames {
		c := m.machines[name]
		isNew := slices.Contains(names, name) && ByName(before)[name] == nil
		if isNew || m.rand.IntN(5) < 3 {
			c.list = list
		}
		if isNew {
			m.turn(name, false)
		}
	}
	return list
}

// runWithoutUndo fails the test if an entry returns to its version in the first list, although a member's
// list has the change.
func (m *model) runWithoutUndo(first *peers.Peers, d time.Duration) {
	for range d / modelStep {
		before, members, original := entriesOf(m.agreed), slices.Clone(m.members), entriesOf(first)
		if !m.step() {
			continue
		}

		after := entriesOf(m.agreed)
		for name := range before.with(after) {
			for _, member := range members {
				undone := before[name].hash != after[name].hash && after[name].hash == original[name].hash
				if undone && before[member.Name].peer != nil && entriesOf(m.machines[member.Name].list)[name].hash == before[name].hash {
					m.t.Fatalf("the change of %s was undone with the voters %v, although %s has it", name, m.voters, member.Name)
				}
			}
		}
	}
}
