package peerlist

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/peers"
)

// TestDecide runs the scripts in testdata/decide. Lists are in the notation of listOf.
//
//	cluster voters=(NAME,...) [former=(NAME,...)]
//	                             begins with the list below; all its nodes run. Another node has
//	                             announced the former voters
//	agreed [after=D]             the cluster gets the list below from elsewhere, D after the server
//	                             has repeated its list, which wakes no node
//	node NAME [failed] [silent] [server] [omits=(NAME,...)] [compared] [differs=(NAME,...)] [release=VERSION]
//	                             what gossip says about a node, and its opinion
//	restart NAME                 the deciding node starts again, with its entry in the list below
//	file                         edits lead to the list below
//	answer [times=N] [every=D]   the server sends the list below, by default once, after 15 s
func TestDecide(t *testing.T) {
	datadriven.Walk(t, "testdata/decide", func(t *testing.T, path string) {
		var s decideScript
		datadriven.RunTest(t, path, s.run)
	})
}

type decideScript struct {
	facts
	compared comparison
	past     past
	history  map[uint64]*peers.Peers
	now      time.Time
}

func (s *decideScript) run(t *testing.T, d *datadriven.TestData) string {
	list := listOf(t, d.Input)
	switch d.Cmd {
	case "cluster":
		*s = decideScript{facts: facts{agreed: list, alive: map[string]bool{}, opinions: map[string]*Opinion{}}}
		s.now, s.history = time.Unix(0, 0), map[uint64]*peers.Peers{0: list}
		s.past.agreed = func() map[uint64]*peers.Peers { return s.history }
		s.voters, s.releases, s.compared.served = values(d, "voters"), map[string]string{}, namesOf(list)
		if d.HasArg("former") {
			s.announced = map[string]state.Removal{"other": {Voters: values(d, "former")}}
		}
		for _, name := range namesOf(list) {
			s.alive[name], s.opinions[name], s.releases[name] = true, new(Opinion), "0.10.0"
		}
	case "agreed":
		s.agreed = list
		latest := s.compared.latest
		if d.HasArg("after") {
			latest.at = s.now.Add(time.Minute)
			s.now = latest.at.Add(duration(t, d, "after"))
		}
		return s.answer(latest)
	case "node":
		name, opinion := d.CmdArgs[0].Key, &Opinion{FromServer: d.HasArg("server"), Omits: values(d, "omits")}
		opinion.Compared, opinion.Differs = d.HasArg("compared") || d.HasArg("differs"), values(d, "differs")
		if d.HasArg("silent") {
			opinion = nil
		}
		s.alive[name], s.opinions[name] = !d.HasArg("failed"), opinion
		if d.HasArg("release") {
			s.releases[name] = strings.Join(values(d, "release"), "")
		}
	case "restart":
		s.past.answer, s.past.self = s.compared.latest.list, ByName(list)[d.CmdArgs[0].Key]
		s.compared = comparison{served: s.compared.served}
		clear(s.history)
	case "file":
		return s.decide(list)
	case "answer":
		return s.answers(t, d, list)
	default:
		d.Fatalf(t, "unknown command %s", d.Cmd)
	}
	return ""
}

func (s *decideScript) answers(t *testing.T, d *datadriven.TestData, list *peers.Peers) (result string) {
	times, pause := 1, recheckPause
	if d.HasArg("times") {
		d.ScanArgs(t, "times", &times)
	}
	if d.HasArg("every") {
		pause = duration(t, d, "every")
	}

	for range times {
		s.now = s.now.Add(pause)
		result = s.answer(answer{list, s.now})
	}
	return result
}

func (s *decideScript) answer(a answer) string {
	s.history[uint64(len(s.history))] = s.agreed
	s.compared = s.compared.next(s.agreed, a, s.alive, s.past)
	result := s.decide(a.list)
	s.compared = s.compared.next(s.agreed, a, s.alive, s.past)
	return result
}

// decide decides as a node does: without opinions, and again with those that it asks for.
func (s *decideScript) decide(wanted *peers.Peers) string {
	f := s.facts
	f.wanted, f.server, f.opinions = wanted, s.compared.differences, nil

	d := decide(f)
	if len(d.ask) > 0 {
		f.opinions = make(map[string]*Opinion)
		for _, name := range d.ask {
			f.opinions[name] = s.opinions[name]
		}
		d = decide(f)
	}
	s.agreed = d.list

	text := "list:"
	for _, p := range d.list.Sorted() {
		text += fmt.Sprintf(" %s/%d", p.Name, p.PID)
	}
	for _, key := range slices.Sorted(maps.Keys(d.list.Info)) {
		text += fmt.Sprintf(" %s=%v", key, d.list.Info[key])
	}
	if len(d.waiting) > 0 {
		text += "\nwaiting: " + strings.Join(d.waiting, " ")
	}
	if cause, _, blocked := strings.Cut(d.blocked, ":"); blocked {
		text += "\nblocked: " + cause
	}
	if len(d.extra) > 0 {
		text += "\nextra: " + strings.Join(d.extra, " ")
	}
	if a := d.announcement; len(a.Voters) > 0 {
		text += fmt.Sprintf("\nannounces: %v leave, %v count", a.Leaving, a.Voters)
	}
	return text
}

func duration(t *testing.T, d *datadriven.TestData, key string) time.Duration {
	value, err := time.ParseDuration(values(d, key)[0])
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func values(d *datadriven.TestData, key string) []string {
	for _, arg := range d.CmdArgs {
		if arg.Key == key {
			return arg.Vals
		}
	}
	return nil
}
