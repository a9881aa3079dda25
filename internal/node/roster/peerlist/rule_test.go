package peerlist

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// listOf parses words such as "a", "c@2", "d#3", "e%4" and "key=value". The letter gives a peer its PID
// and address. @ puts it into another network, # gives it the PID and address of that position, and %
// only the PID.
func listOf(text string) *peers.Peers {
	list := &peers.Peers{Info: map[string]any{}}
	for word := range strings.FieldsSeq(text) {
		if key, value, ok := strings.Cut(word, "="); ok {
			list.Info[key] = value
			continue
		}

		word, number, renumbered := strings.Cut(word, "%")
		word, network, _ := strings.Cut(word, "@")
		name, position, _ := strings.Cut(word, "#")
		pid, _ := strconv.Atoi(cmp.Or(position, fmt.Sprint(name[0]-'a'+1)))
		addr := fmt.Sprintf("10.0.%s.%d", cmp.Or(network, "0"), pid)
		if renumbered {
			pid, _ = strconv.Atoi(number)
		}
		list.Peers = append(list.Peers, &peers.Peer{Name: name, PID: uint32(pid), IPAddr: addr, Port: 6000})
	}
	return list
}

// reportOf parses a list, or "silent" or "none". The first words may be "behind", "starts" and "new".
func reportOf(name, text string) (r Report) {
	if text == "silent" || text == "none" {
		return Report{None: text == "none"}
	}

	text, r.Behind = strings.CutPrefix(text, "behind ")
	text, starts := strings.CutPrefix(text, "starts ")
	text, r.New = strings.CutPrefix(text, "new ")
	if r.List = listOf(text); starts || r.New {
		r.Claim = ByName(r.List)[name]
	}
	return r
}

// TestDecide has the situations of the rule. Each is decided twice, with its wait in between.
func TestDecide(t *testing.T) {
	for _, tt := range []struct {
		name    string
		agreed  string
		counted string // "" for agreed, "-" for none
		voters  string // "" for a, b and c
		lists   string // of the nodes that run, as "NAMES: REPORT; ..."
		absent  string // peers that are no members
		wait    time.Duration
		want    string // "" for agreed
		pending string
	}{
		{name: "one list adds", agreed: "a b c", lists: "a: a b c d; b c: a b c"},
		{name: "most lists add", agreed: "a b c", lists: "a b: a b c d; c: a b c", want: "a b c d"},
		{name: "a new machine and one voter", agreed: "a b c", lists: "a: a b c d; b c: a b c; d: new a b c d", want: "a b c d"},
		{name: "a new machine alone", agreed: "a b c", lists: "a b c: a b c; d: new a b c d"},
		{name: "a new machine of another cluster", agreed: "a b c", lists: "a: a b c d; b c: a b c; d: new d e f"},
		{name: "a removed machine with its disk", agreed: "a b c", counted: "a b c d", lists: "a b c: a b c d; d: starts a b c d"},
		{name: "a removed machine with an empty disk", agreed: "a b c", counted: "a b c d", lists: "a b c: a b c d; d: new a b c d", want: "a b c d"},

		{name: "a stopped node moves", agreed: "a b c", lists: "a b: a b c@1", want: "a b c@1"},
		{name: "a running node does not", agreed: "a b c", lists: "a b: a b c@1; c: a b c", wait: time.Hour},
		{name: "nor does a silent one", agreed: "a b c", lists: "a b: a b c@1; c: silent"},
		{name: "a node starts elsewhere", agreed: "a b c d", lists: "a: a b c d@1; b c: a b c d; d: starts a b c d@1", want: "a b c d@1"},
		{name: "a rename", agreed: "a b c", lists: "a b c: a b x#3", want: "a b x#3"},
		{name: "a rename against its own list", agreed: "a b c", lists: "a b: a b x#3; c: a b c", wait: time.Hour, pending: "c veto"},
		{name: "the PID of a stopped node", agreed: "a b c", lists: "a b: a b x#3@1", want: "a b x#3@1"},
		{name: "the PID of a running node", agreed: "a b c d", lists: "a b c d: a b c x#4@1", pending: "d"},
		{name: "the same after its wait", agreed: "a b c d", lists: "a b c d: a b c x#4@1", wait: 90 * time.Second, want: "a b c x#4@1"},
		{name: "the PID of a joined node", agreed: "a b c d", counted: "a b c", lists: "a b c: a b c e x#4@1; d: none", want: "a b c d e", pending: "conflict"},
		{name: "the address of a stopped node", agreed: "a b c", lists: "a c: a c#2", want: "a c#2"},

		{name: "renumbering does not end the wait", agreed: "a b c d e", lists: "a c d e: a c%2 d%3 e%4", wait: 599 * time.Second, pending: "b"},
		{name: "nor does a new peer at the end", agreed: "a b c d", lists: "a c d: a c%2 d%3 e%4", wait: 599 * time.Second, pending: "b"},
		{name: "renumbering after the wait", agreed: "a b c d", lists: "a c d: a c%2 d%3", wait: 10 * time.Minute, want: "a c%2 d%3"},
		{name: "renumbering keeps the floor", agreed: "a b c", lists: "a c: a c%2", wait: time.Hour, pending: "b floor"},
		{name: "renumbering that one node lacks", agreed: "a b c d e", lists: "a c e: a c%2 d%3 e%4; d: a b c d e", pending: "b"},

		{name: "a running member waits", agreed: "a b c d", lists: "a b c d: a b c", wait: 89 * time.Second, pending: "d"},
		{name: "a running member leaves", agreed: "a b c d", lists: "a b c d: a b c", wait: 90 * time.Second, want: "a b c"},
		{name: "a stopped member waits", agreed: "a b c d", lists: "a b c: a b c", wait: 599 * time.Second, pending: "d"},
		{name: "a stopped member leaves", agreed: "a b c d", lists: "a b c: a b c", wait: 10 * time.Minute, want: "a b c"},
		{name: "the veto", agreed: "a b c d", lists: "a b c: a b c; d: a b c d", wait: time.Hour, pending: "d veto"},
		{name: "the floor", agreed: "a b c", lists: "a b c: a b", wait: time.Hour, pending: "c floor"},
		{name: "stopped nodes are no floor", agreed: "a b c d", lists: "a b d: a b c", wait: time.Hour, pending: "d floor"},
		{name: "no member", agreed: "a b c d", absent: "d", lists: "a b: a b c", want: "a b c"},

		{name: "a sole voter grows", agreed: "a", voters: "a", lists: "a: a b c", want: "a b c"},
		{name: "a sole voter does not shrink", agreed: "a b", voters: "a", lists: "a b: a", wait: time.Hour, pending: "b floor"},
		{name: "a stopped voter keeps its seat", agreed: "a b c", lists: "a: a b c d; b: a b c"},
		{name: "so does a silent one", agreed: "a b c", lists: "a: a b c d; b c: silent"},
		{name: "a voter without a list has none", agreed: "a b c", counted: "a", lists: "a: a d; b c: none", want: "a b c d"},

		{name: "commands last", agreed: "a b@1 d", counted: "a b c", voters: "a", lists: "a: a b c; d: none", wait: time.Hour},
		{name: "until the majority changes", agreed: "a b@1 c", counted: "a b c", lists: "a c: a b@2 c", want: "a b@2 c"},
		{name: "files that follow a command late", agreed: "a b c", lists: "a b: behind a b c d; c: a b c"},
		{name: "the first count", agreed: "a b c d", counted: "-", lists: "a b c d: a b c e", wait: time.Hour},
		{name: "no first count yet", agreed: "a b c", counted: "-", lists: "a b: a b c d; c: silent"},
		{name: "metadata", agreed: "a b c", lists: "a: a b c k=v t=1; b: a b c k=v t=2; c: a b c", want: "a b c k=v"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := facts{
				agreed:     listOf(tt.agreed),
				voters:     strings.Fields(cmp.Or(tt.voters, "a b c")),
				nonmembers: strings.Fields(tt.absent),
				reports:    reportsOf(tt.lists),
			}
			if tt.counted != "-" {
				f.last.Counted = entriesOf(listOf(cmp.Or(tt.counted, tt.agreed))).hashes()
			}

			f.advance()
			f.now = f.now.Add(tt.wait)
			d := f.advance()

			if want := listOf(cmp.Or(tt.want, tt.agreed)); !Same(d.list, want) {
				t.Errorf("the list differs: %s, metadata %v", want.Diff(d.list), d.list.Info)
			}
			if got := describePending(d.pending); got != tt.pending {
				t.Errorf("pending: got %q, want %q", got, tt.pending)
			}
		})
	}
}

func reportsOf(text string) map[string]Report {
	reports := make(map[string]Report)
	for part := range strings.SplitSeq(text, "; ") {
		names, report, _ := strings.Cut(part, ": ")
		for name := range strings.FieldsSeq(names) {
			reports[name] = reportOf(name, report)
		}
	}
	return reports
}

// advance makes a decision, and the facts that follow from it.
func (f *facts) advance() decision {
	d := decide(*f)
	f.agreed, f.last, f.omissions = d.list, d.count, d.omissions
	return d
}

func describePending(p state.ListPending) string {
	var words []string
	for _, l := range p.Leaving {
		words = append(words, l.Name, string(l.Hold))
	}
	for range p.Conflicts {
		words = append(words, "conflict")
	}
	return strings.TrimSpace(strings.Join(words, " "))
}

// A node that one voter has backed leaves when that voter's list drops it, although the majority never had it.
func TestClaimEndsWithItsBacker(t *testing.T) {
	f := facts{agreed: listOf("a b c"), voters: []string{"a", "b", "c"}}
	f.last.Counted = entriesOf(f.agreed).hashes()

	for _, step := range []struct{ lists, want string }{
		{"a: a b c d; b c: a b c; d: new a b c d", "a b c d"},
		{"b c: a b c", "a b c d"},
		{"a b c: a b c", "a b c"},
	} {
		f.reports = reportsOf(step.lists)
		f.advance()
		f.now = f.now.Add(time.Hour)
		if f.advance(); !Same(f.agreed, listOf(step.want)) {
			t.Fatalf("with %s: %s", step.lists, listOf(step.want).Diff(f.agreed))
		}
	}
}

// Three of five nodes were unready for long, and the first one is listed again.
func TestWaitBeginsAfterHold(t *testing.T) {
	f := facts{agreed: listOf("a b c d e"), voters: []string{"a", "b", "c"}, reports: reportsOf("a b c d e: a b")}
	f.last.Counted = entriesOf(f.agreed).hashes()
	f.advance()
	f.now = f.now.Add(time.Hour)
	f.advance()

	f.reports = reportsOf("a b c d e: a b c")
	if d := f.advance(); len(d.list.Peers) != 5 || describePending(d.pending) != "d  e" {
		t.Errorf("%d peers are left, and %v wait", len(d.list.Peers), d.pending.Leaving)
	}
}

// Clusters store these hashes. Other ones would look like a change of all lists, and undo all commands.
func TestHashesAreStable(t *testing.T) {
	want := map[string]string{"a": "EsQBIFiO0jwh3w-EpRsqaDb1", "info/N2ZNWJX3h1js": "0aTci2HvUfpf"}
	if got := entriesOf(listOf("a k=v")).hashes(); !maps.Equal(got, want) {
		t.Errorf("got %#v", got)
	}
}
