package shard

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestHealth(t *testing.T) {
	type step func(h *health, now time.Time)
	fail := func(f failure) step {
		f.text, f.spare = "on purpose", true
		return func(h *health, now time.Time) { h.fail(f, now) }
	}
	succeed := func(h *health, _ time.Time) { h.succeed(9) }
	excuse := func(h *health, _ time.Time) { h.excuse(func(index int) bool { return index == 1 }) }
	one, two, three := fail(failure{index: 1}), fail(failure{index: 2}), fail(failure{index: 3})

	for name, c := range map[string]struct {
		steps   []step
		failing bool
	}{
		"one shard, often":       {[]step{one, one, one, one}, false},
		"three shards in a row":  {[]step{one, two, three}, true},
		"a success between them": {[]step{one, two, succeed, three}, false},
		"the only shard":         {[]step{fail(failure{alone: true})}, true},
		"after it has lasted":    {[]step{fail(failure{alone: true, lasted: time.Hour})}, false},
		"it fails everywhere":    {[]step{fail(failure{alone: true, excused: true})}, false},
		"that turns out later":   {[]step{fail(failure{index: 1, alone: true}), excuse}, false},
		"but not the others":     {[]step{one, two, three, excuse}, true},
		"a trial succeeds":       {[]step{one, two, three, succeed}, false},
	} {
		var h health
		now := time.Now()
		for _, step := range c.steps {
			step(&h, now)
		}

		if r, _ := h.report(now); r.Failing != c.failing || r.Trial != 0 || r.Error != "on purpose" {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestPausesBetweenTrials(t *testing.T) {
	for name, c := range map[string]struct {
		failure failure
		want    []time.Duration
	}{
		"errors":        {failure{spare: true}, []time.Duration{250 * time.Millisecond, 500 * time.Millisecond, time.Second}},
		"hangs":         {failure{spare: true, hung: true}, []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute}},
		"all are alike": {failure{}, []time.Duration{sharedPause, sharedPause, sharedPause}},
	} {
		var h health
		now := time.Now()
		c.failure.alone = true

		for i, pause := range c.want {
			h.fail(c.failure, now)
			h.fail(c.failure, now) // failures during a pause do not extend it

			now = now.Add(pause)
			before, changes := h.report(now.Add(-1))
			after, _ := h.report(now)
			if before.Trial != 0 || !changes.Equal(now) || after.Trial != i+1 {
				t.Errorf("%s, pause %d: %+v, then %+v", name, i, before, after)
			}
		}
	}
}

func TestShorten(t *testing.T) {
	if got := shorten("first\nsecond"); got != "first" {
		t.Errorf("got %q", got)
	}
	if got := shorten(strings.Repeat("€", 100)); got != strings.Repeat("€", maxErrorBytes/3)+"…" {
		t.Errorf("got %q", got)
	}
}

// reporting returns records from a text such as "a:b,c b: !c: ?d:". Each has a node and those that
// it cannot call. ! marks a node that is isolated, and ? one of release 0.4.0.
func reporting(text string) (workers []workerRecord) {
	for field := range strings.FieldsSeq(text) {
		node, unreached, _ := strings.Cut(field, ":")
		workers = append(workers, workerRecord{
			Node:      strings.TrimLeft(node, "!?"),
			Reports:   node[0] != '?',
			Handles:   true,
			Isolated:  node[0] == '!',
			Unreached: strings.FieldsFunc(unreached, func(r rune) bool { return r == ',' }),
		})
	}
	return workers
}

func TestUnreachableNodes(t *testing.T) {
	for text, want := range map[string]string{
		"a: b: c:":      "",
		"a:b b:":        "b",
		"a:b b:a c:":    "",
		"a:b,c b:a c:a": "a",
		"a:b,c !b: !c:": "b c",
		"a:b,c b:c c:b": "b c",
		"a:c ?b: ?c:":   "c",
		"a:b a:b b: c:": "",
		"a:d b:d c: d:": "d",
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(unreachableNodes(reporting(text)))), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestProbeTargets(t *testing.T) {
	for text, want := range map[string]string{
		"b:":              "",
		"b: b: a:":        "a",
		"a: b: c: d: e:":  "c d",
		"a: b: ?c: d: e:": "c d e",
		"a: b: c: d: e:a": "c d a",
		"a:c b: c: d: e:": "c d e",
	} {
		if got := strings.Join(probeTargets("b", reporting(text)), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}

	if got := probeTargets("b", []workerRecord{{Node: "a"}, {Node: "b"}}); got != nil {
		t.Errorf("a set without calls checks %v", got)
	}
}
