package planner

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// watched is a History that is told of a member ten times per second.
type watched struct {
	History
	now         time.Duration
	incarnation uint64
}

// pass lets d pass, and reports whether the member has then passed its probation.
func (w *watched) pass(d time.Duration, works bool) bool {
	for end := w.now + d; w.now < end; w.now += 100 * time.Millisecond {
		w.Observe(w.now, works, w.incarnation)
	}
	return w.Probation(w.now) == 0
}

func TestProbation(t *testing.T) {
	var w watched
	for _, step := range []struct {
		what    string
		works   bool
		restart bool
		time    time.Duration
		want    time.Duration
	}{
		{what: "never seen", time: time.Minute, want: time.Second},
		{what: "started", works: true, time: 400 * time.Millisecond, want: 600 * time.Millisecond},
		{what: "failed on probation", time: time.Minute, want: time.Second},
		{what: "passed", works: true, time: 2 * time.Second},
		{what: "a hiccup", time: time.Second, want: time.Second},
		{what: "passed again", works: true, time: 2 * time.Second},
		{what: "a relapse", time: 3 * time.Second, want: 2 * time.Second},
		{what: "returned", works: true, restart: true, time: 3 * time.Second},
		{what: "restarted unnoticed", works: true, restart: true, time: time.Second, want: 3 * time.Second},
		{what: "steady", works: true, time: maxProbation},
		{what: "the first relapse again", time: time.Minute, want: 2 * time.Second},
		{what: "recovered", works: true, time: 3 * time.Second},
		{what: "failed once more", time: 3 * time.Second, want: 4 * time.Second},
		{what: "recovered twice", works: true, time: 4 * time.Second, want: time.Minute},
	} {
		if step.restart {
			w.incarnation++
		}
		w.pass(step.time, step.works)
		if got := w.Probation(w.now); got != step.want {
			t.Fatalf("%s: the probation is %v, want %v", step.what, got, step.want)
		}
	}
}

// A member that flaps passes a few probations, and then none any more.
func TestFlappingEnds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var w watched
		passed := 0
		for range 40 {
			w.incarnation++
			if w.pass(time.Duration(rapid.IntRange(1, 30).Draw(t, "up"))*time.Second-500*time.Millisecond, true) {
				passed++
			}
			w.pass(time.Duration(rapid.IntRange(0, 10).Draw(t, "down"))*time.Second, false)
		}

		if passed > 5 { // of 1 s to 16 s
			t.Fatalf("it has passed %d probations", passed)
		}
	})
}
