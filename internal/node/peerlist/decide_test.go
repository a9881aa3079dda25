package peerlist

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/peers"
)

// TestDecide runs the scripts in testdata/decide. Lists are in the notation of listOf.
//
//	cluster voters=(NAME,...)    begins with the list below; all its nodes run
//	agreed [after=D]             the cluster gets the list below from elsewhere, D after the server
//	                             has repeated its list, which wakes no node
//	node NAME [failed] [silent] [server] [omits=(NAME,...)]
//	                             what gossip says about a node, and its opinion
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
	now      time.Time
}

func (s *decideScript) run(t *testing.T, d *datadriven.TestData) string {
	list := listOf(t, d.Input)
	switch d.Cmd {
	case "cluster":
		*s = decideScript{facts: facts{agreed: list, alive: map[string]bool{}, opinions: map[string]*Opinion{}}}
		s.voters = values(d, "voters")
		for _, name := range namesOf(list) {
			s.alive[name], s.opinions[name] = true, new(Opinion)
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
		if d.HasArg("silent") {
			opinion = nil
		}
		s.alive[name], s.opinions[name] = !d.HasArg("failed"), opinion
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
	s.compared = s.compared.next(s.agreed, a)
	result := s.decide(a.list)
	s.compared = s.compared.next(s.agreed, a)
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
