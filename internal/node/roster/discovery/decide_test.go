package discovery

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/kith-go/kith/peers"
)

// Nodes decide on reports of any age, from any part of the others. No two lists may overlap, and
// one must be complete once DNS is right.
func TestOverlappingSets(t *testing.T) {
	names, contested := []string{"a", "b", "c", "d", "e"}, 0
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		history := make(map[string][]Report)
		for _, name := range names {
			history[name] = []Report{{Expect: 3}}
		}
		latest := func(name string) Report { return history[name][len(history[name])-1] }

		var started []string
		begun := make(map[string]bool)
		round := func(self string, r reports) {
			own := latest(self)
			r[self] = own
			own.Found = r.names()
			r[self] = own

			switch set, _ := r.decide(self); {
			case set == nil:
			case own.Set == nil:
				own.Set, begun[join(set)] = set, true
			case started != nil && !slices.Equal(started, set):
				t.Fatalf("seed %d: nodes start with %v and with %v", seed, started, set)
			default:
				started = set
			}
			history[self] = append(history[self], own)
		}

		var answers [2][]int // of two name servers
		for i := range answers {
			answers[i] = random.Perm(len(names))[:3]
		}
		for range 40 {
			r, answer := make(reports), answers[random.IntN(2)]
			for _, i := range answer {
				r[names[i]] = history[names[i]][random.IntN(len(history[names[i]]))]
			}
			round(names[answer[random.IntN(3)]], r)
		}

		for _, self := range slices.Repeat(names, 3) {
			r := make(reports)
			for _, name := range names {
				r[name] = latest(name)
			}
			round(self, r)
		}
		if started == nil {
			t.Fatalf("seed %d: none of the sets %v is completed", seed, begun)
		}
		contested += len(begun) - 1
	}
	if contested == 0 {
		t.Error("no seed has begun two sets")
	}
}

func TestListKeepsConfiguredPIDs(t *testing.T) {
	r := make(reports)
	for name, pid := range map[string]uint32{"a": 0, "b": 1, "c": 0} {
		r[name] = Report{Self: &peers.Peer{Name: name, PID: pid, Domain: name, Port: 6000}}
	}
	list, err := r.list(r.names())
	if p := list.Peers; err != nil || p[0].PID != 2 || p[1].PID != 1 || p[2].PID != 3 {
		t.Errorf("list %v, error %v", p, err)
	}

	r["c"].Self.PID = 1
	if _, err := r.list(r.names()); err == nil {
		t.Error("two nodes have one PID")
	}
}

func TestSilenceInTwoFamilies(t *testing.T) {
	// A record answers (+) or is silent (-).
	tests := []struct {
		v4, v6 string
		waits  int
	}{
		{"+", "-", 0},
		{"-", "+", 0},
		{"+", "--", 0},
		{"-", "-", 2},
		{"++-", "", 1},
		{"++-", "---", 1},
		{"+++", "+--", 0},
		{"++-", "+", 1},
		{"++-", "++-", 2},
	}
	for _, test := range tests {
		s := seed{contact: "app:7000"}
		for ip, records := range map[string]string{"10.0.0.1": test.v4, "fd00::1": test.v6} {
			for _, record := range records {
				a := answer{remote: netip.MustParseAddr(ip)}
				if record == '-' {
					a.err = errors.New("no answer")
				}
				s.answers = append(s.answers, a)
			}
		}
		if got := s.failures(); len(got) != test.waits {
			t.Errorf("%+v: waits for %v", test, got)
		}
	}
}

// The bootstrap needs equal PIDs on all nodes, also if one has them from a peers file.
func TestListTakesPIDsOfStartedNode(t *testing.T) {
	file := &peers.Peers{Peers: []*peers.Peer{
		{PID: 30, Name: "a", IPAddr: "10.0.0.1", Port: 6000},
		{PID: 20, Name: "b", IPAddr: "10.0.0.2", Port: 6000},
	}}
	found := reports{
		"a": ReportOf(file.Peers[0], file),
		"b": {Self: &peers.Peer{Name: "b", IPAddr: "10.0.0.2", Port: 6000}},
	}
	if list, err := found.list(SetOf(file)); err != nil || list.Peers[0].PID != 30 || list.Peers[1].PID != 20 {
		t.Errorf("got %v, %v", list, err)
	}
}
