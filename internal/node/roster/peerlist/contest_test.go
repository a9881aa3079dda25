package peerlist

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/peers"
)

// step is a situation that lasts for an hour, and the list that the cluster has afterwards.
type step struct {
	commands []string // the lists that commands have set since the last count
	voters   string
	lists    string // of the nodes that run; see reportsOf
	absent   string // peers that are no members
	want     string
}

// play begins with a cluster whose first list is agreed, and returns the last facts.
func play(t *testing.T, f facts, steps ...step) facts {
	t.Helper()
	f.last.Counted = entriesOf(f.agreed).hashes()
	for i, s := range steps {
		for _, list := range s.commands {
			f.last, _ = Overrule(f.last, f.agreed, listOf(list))
			f.agreed = listOf(list)
		}
		f.voters, f.reports, f.nonmembers = strings.Fields(s.voters), reportsOf(s.lists), strings.Fields(s.absent)
		if len(f.voters) > 1 {
			f.restored = nil
		}

		f.advance()
		f.now = f.now.Add(time.Hour)
		f.advance()
		if f.advance(); !Same(f.agreed, listOf(s.want)) {
			t.Fatalf("step %d: %s, metadata %v", i+1, listOf(s.want).Diff(f.agreed), f.agreed.Info)
		}
	}
	return f
}

func TestOnlyEditsUndoChange(t *testing.T) {
	const old, edited = "a b c d e", "a b c d"
	removed := []step{
		{commands: []string{edited}, voters: "a b c", lists: "a b: a b c d; c d: a b c d e", want: edited},
		{voters: "b c d", lists: "b: a b c d; c d: a b c d e", want: edited},
		{voters: "a c d", lists: "a c d: a b c d e", want: edited}, // b had the change when it stopped
	}

	for name, last := range map[string]step{
		"one list goes back":  {voters: "a c d", lists: "b: a b c d; a c d: a b c d e", want: edited},
		"all lists go back":   {voters: "a c d", lists: "a b c d: a b c d e", want: old},
		"most voters go back": {voters: "a b c", lists: "a b: a b c d e; c: a b c d e; d: a b c d", want: old},
		"another edit":        {voters: "a c d", lists: "b: a b c d; a: a b c d; c d: a b c d e@1", want: "a b c d e@1"},
		"the play ends":       {voters: "a c d", lists: "a b c d: a b c d", want: edited},
	} {
		t.Run(name, func(t *testing.T) {
			f := play(t, facts{agreed: listOf(old)}, append(slices.Clone(removed), last)...)
			if name == "the play ends" && len(f.last.Contested)+len(f.last.Commanded) > 0 {
				t.Errorf("the count keeps %+v", f.last)
			}
		})
	}
}

// The only voter renames itself, and hands its vote to a node with the old list before it restarts.
func TestRenamedVoterLosesVote(t *testing.T) {
	f := play(t, facts{agreed: listOf("a b")}, step{voters: "a", lists: "a: x#1 b; b: a b", want: "x#1 b"})
	f.renamed, f.voters, f.reports = map[string]string{"a": "x"}, []string{"b"}, reportsOf("b: a b")
	for range 2 {
		f.now = f.now.Add(time.Hour)
		if d := f.advance(); !Same(d.list, listOf("x#1 b")) || len(d.pending.Leaving) > 0 {
			t.Fatalf("%s; %v leave", listOf("x#1 b").Diff(d.list), d.pending.Leaving)
		}
	}
}

// A node that one voter has backed stays when that voter loses its vote.
func TestClaimOutlastsVote(t *testing.T) {
	play(t, facts{agreed: listOf("a b c d")},
		step{voters: "a b c", lists: "a: a b c d e; b c d: a b c d; e: new a b c d e", want: "a b c d e"},
		step{voters: "b c d", lists: "a: a b c d e; b c d: a b c d", want: "a b c d e"},
		step{voters: "b c d", lists: "a b c d: a b c d", want: "a b c d"},
	)
}

func TestLateCountKeepsCommand(t *testing.T) {
	for name, steps := range map[string][]step{
		"two commands between counts": {
			{commands: []string{"a b c d", "a b c"}, voters: "a b c", lists: "a b c: a b c d", want: "a b c"},
			{voters: "a b c", lists: "a b c: a b c", want: "a b c"},
			{voters: "a b c", lists: "a b c: a b c d", absent: "d", want: "a b c d"},
		},
		"a voter was down": {
			{commands: []string{"a b c d@2"}, voters: "a b c", lists: "a: a b c d@1; c: a b c", want: "a b c d@2"},
			{voters: "a b c", lists: "a b: a b c d@1; c: a b c", want: "a b c d@2"},
			{voters: "a b c", lists: "a b c: a b c d@3", want: "a b c d@3"},
		},
	} {
		t.Run(name, func(t *testing.T) { play(t, facts{agreed: listOf("a b c")}, steps...) })
	}
}

// The first count waits while a voter is down or being removed. Its lists may then be those of one voter.
func TestCommandBeforeFirstCount(t *testing.T) {
	const lists, want = "c: a b c; d: a c d", "c d"
	f := facts{agreed: listOf(want), voters: []string{"a", "c", "d"}, reports: reportsOf(lists)}
	f.last, _ = Overrule(f.last, listOf("a b c"), f.agreed)
	if f.advance(); f.last.Counted != nil {
		t.Fatalf("the count does not wait: %+v", f.last)
	}

	for _, voter := range []string{"d", "c"} {
		f.voters = []string{voter}
		if f.advance(); !Same(f.agreed, listOf(want)) {
			t.Fatalf("with the voter %s: %s", voter, listOf(want).Diff(f.agreed))
		}
	}
}

// A cluster without lists never has a first count, so its notes would only grow.
func TestCommandWithoutLists(t *testing.T) {
	f := facts{agreed: listOf("a b"), voters: []string{"a"}, reports: reportsOf("a b: none")}
	f.last, _ = Overrule(f.last, listOf("a b c"), f.agreed)
	if f.advance(); len(f.last.Commanded)+len(f.last.Contested) > 0 {
		t.Errorf("the count keeps %+v", f.last)
	}
}

func TestRestoreWithOtherList(t *testing.T) {
	const restored = "a b c"
	for name, steps := range map[string][]step{
		"it lacks a node that starts later": {
			{voters: "a", lists: "a: a b", absent: "b c", want: "a b"},
			{voters: "a", lists: "a b: a b; c: new a b c", want: restored},
			{voters: "a b c", lists: "a b: a b; c: a b c", want: restored},
		},
		"it lacks nodes that run": {
			{voters: "a", lists: "a: a; b: behind a b c; c: none", absent: "b c", want: restored},
		},
		"it has a former address": {
			{voters: "a", lists: "a: a b c@1", absent: "b c", want: "a b c@1"},
			{voters: "a", lists: "a: a b c@1; c: starts a b c", absent: "b", want: restored},
		},
		"it has a former machine": {
			{voters: "a", lists: "a: a b z#3@1", absent: "b c", want: "a b z#3@1"},
			{voters: "a", lists: "a: a b z#3@1; c: new a b c", absent: "b z", want: restored},
		},
		"most voters correct it": {
			{voters: "a", lists: "a: a b c z", absent: "b c", want: "a b c z"},
			{voters: "a b c", lists: "a: a b c z; b c: a b c", absent: "z", want: restored},
		},
		"it has new machines": {
			{voters: "a", lists: "a: a x y", absent: "b c", want: "a x y"},
			{voters: "a x y", lists: "a x y: a x y; b: new b c", want: "a x y"},
		},
	} {
		t.Run(name, func(t *testing.T) { play(t, facts{agreed: listOf(restored), restored: listOf(restored)}, steps...) })
	}
}

func TestMoveCommand(t *testing.T) {
	from, to := listOf("a").Peers[0], listOf("x#1@1").Peers[0]
	to.Zone, to.ControlPort = "west", 7100
	const want = "kith peers replace a x --pid 1 --ip 10.0.1.1 --port 6000 --control-port 7100 --zone west"
	if got := MoveCommand(from, to); got != want {
		t.Errorf("got %q", got)
	}
}

// A play describes all peers of the largest list anew, and moves the last one. It misses one machine.
func TestLargestCountFitsValue(t *testing.T) {
	before, after := new(peers.Peers), new(peers.Peers)
	for i := range peers.MaxPeers {
		p := &peers.Peer{Name: fmt.Sprintf("n%0*d", peers.MaxNameLen-1, i), PID: uint32(i + 1), IPAddr: fmt.Sprintf("10.0.%d.%d", i/200, i%200+1), Port: 6000}
		edited := p.Clone()
		edited.Description = "edited"
		before.Peers, after.Peers = append(before.Peers, p), append(after.Peers, edited)
	}
	moved := after.Peers[peers.MaxPeers-1]
	moved.Port++

	f := facts{agreed: before, voters: namesOf(before.Peers[:3]), reports: make(map[string]Report)}
	f.last.Counted = entriesOf(before).hashes()
	for _, p := range before.Peers[:maxWatched] {
		f.reports[p.Name] = Report{List: after}
	}
	f.reports[f.voters[0]] = Report{List: before}

	d := f.advance()
	value, err := json.Marshal(state.StoredCount{ListCount: d.count}.Prepare(d.count, new(statepb.SetPeers)))
	must(t, err)
	if _, kept := d.count.Contested[moved.Name]; len(value) > 1<<20 || !kept || !Same(d.list, after) {
		t.Errorf("the count has %d bytes; it records the move: %v; the edit applies: %v", len(value), kept, Same(d.list, after))
	}
}

// A description that one list has missed does not hold up a move to which each list adds its own time stamp.
func TestMoveDespiteContestedDescription(t *testing.T) {
	report := func(list, description string) Report {
		r := Report{List: listOf(list)}
		ByName(r.List)["d"].Description = description
		return r
	}
	f := facts{agreed: listOf("a b c d"), voters: []string{"a", "b", "c"}}
	f.last.Counted = entriesOf(f.agreed).hashes()

	f.reports = map[string]Report{"a": report("a b c d", "1"), "b": report("a b c d", "1"), "c": report("a b c d", "")}
	f.advance()
	f.reports["b"], f.reports["c"] = report("a b c d@1", "2"), report("a b c d@1", "3")
	if d := f.advance(); !sameEndpoint(ByName(d.list)["d"], listOf("d@1").Peers[0]) {
		t.Errorf("d stays at %s", ByName(d.list)["d"].IPAddr)
	}
}

// All lists have had a change. Machines that are rebuilt from an old image then bring back the former list.
func TestRebuiltMachinesUndoNothing(t *testing.T) {
	const old, edited = "a b c d e x", "a b c d e"
	changed := []step{
		{voters: "a b c d e", lists: "a b c d e: " + edited, want: edited},
		{voters: "a b c d e", lists: "a b: " + old + "; c d e: " + edited, want: edited},
	}

	for name, last := range map[string]step{
		"a stop leaves three voters": {voters: "a b d", lists: "a b: " + old + "; d e: " + edited, want: edited},
		"two stops":                  {voters: "a b d", lists: "a b: " + old + "; d: " + edited, want: edited},
		"most members go back":       {voters: "a b d", lists: "a b e: " + old + "; d: " + edited, absent: "x", want: old},
		"another edit":               {voters: "a b d", lists: "a b: a b c d e x@1; d e: " + edited, absent: "x", want: "a b c d e x@1"},
	} {
		t.Run(name, func(t *testing.T) { play(t, facts{agreed: listOf(old)}, append(slices.Clone(changed), last)...) })
	}

	t.Run("the only voter restarts", func(t *testing.T) {
		play(t, facts{agreed: listOf("a b x")},
			step{voters: "a", lists: "a b: a b", absent: "x", want: "a b"},
			step{voters: "b", lists: "b: a b x", absent: "x", want: "a b"},
			step{voters: "b", lists: "a b: a b x", absent: "x", want: "a b x"},
		)
	})

	t.Run("most voters remove a new entry", func(t *testing.T) {
		play(t, facts{agreed: listOf("a b")},
			step{voters: "a", lists: "a b: a b x", absent: "x", want: "a b x"},
			step{voters: "a", lists: "a: a b; b: a b x", absent: "x", want: "a b"},
		)
	})

	t.Run("most members have stopped", func(t *testing.T) {
		play(t, facts{agreed: listOf("a b c d e f g x")},
			step{voters: "a b c", lists: "a b c d e f g: a b c d e f g", absent: "x", want: "a b c d e f g"},
			step{voters: "a b c", lists: "a b c: a b c d e f g x", absent: "x", want: "a b c d e f g x"},
		)
	})
}
