//go:build unix

package compat

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// report is what a program has seen. The type of this name in testdata/programs describes the fields.
type report struct {
	Done, Failed           int
	FirstError             string
	Mean, Slowest          time.Duration
	Takeover, Stop         time.Duration
	Sent, Written, Applied int64
	Lost                   int64
	Findings               []string
}

// failure says why the program has not worked; "" if it has.
func (r report) failure() string {
	switch {
	case r.Failed > 0:
		return fmt.Sprintf("%d of %d calls fail: %s", r.Failed, r.Failed+r.Done, r.FirstError)
	case r.Done == 0:
		return "no call returns"
	}
	return ""
}

// heartbeat is the time between two heartbeats of the Raft leader in the releases.
const heartbeat = 100 * time.Millisecond

// regressions returns the figures in which now is worse than before, by their names in
// testdata/differences.txt, with their values.
//
// A program that did not work before has none. The margins cover the order of goroutines and the
// phases of timers, which differ from run to run.
func regressions(before, now report) map[string]string {
	worse := map[string]string{}
	if before.failure() != "" {
		return worse
	}

	took := func(figure string, before, now time.Duration, factor float64, slack time.Duration) {
		if float64(now) > float64(before)*factor+float64(slack) {
			worse[figure] = fmt.Sprintf("%v instead of %v", now, before)
		}
	}
	// In any run, one call may just miss a heartbeat. Only many calls average that out.
	took("mean", before.Mean, now.Mean, 1.5, 10*time.Millisecond+heartbeat/time.Duration(before.Done))
	took("slowest", before.Slowest, now.Slowest, 2, time.Second)
	took("takeover", before.Takeover, now.Takeover, 1.5, 100*time.Millisecond)
	took("stop", before.Stop, now.Stop, 1.5, time.Second)

	// A program that completes more calls may spend more.
	more := max(1, float64(now.Done)/float64(before.Done))
	cost := func(figure string, before, now int64, factor float64, slack int64) {
		if float64(now) > float64(before)*more*factor+float64(slack) {
			worse[figure] = fmt.Sprintf("%d instead of %d", now, before)
		}
	}
	cost("sent", before.Sent, now.Sent, 1.5, 64<<10)
	cost("written", before.Written, now.Written, 1.5, 64<<10)
	cost("applied", before.Applied, now.Applied, 1.2, 2)
	cost("lost", before.Lost, now.Lost, 1.5, 2)

	if len(before.Findings) == 0 && len(now.Findings) > 0 {
		worse["doctor"] = strings.Join(now.Findings, "; ")
	}
	return worse
}

func TestRegressions(t *testing.T) {
	usual := report{
		Done: 100, Mean: 20 * time.Millisecond, Slowest: time.Second, Takeover: 10 * time.Millisecond,
		Stop: time.Second, Sent: 1 << 20, Written: 1 << 20, Applied: 100,
	}
	for name, c := range map[string]struct {
		change func(before, now *report)
		want   string // the only figure that is worse
	}{
		"noise":                 {func(_, r *report) { r.Mean, r.Takeover, r.Sent = 25*time.Millisecond, 30*time.Millisecond, 1200<<10 }, ""},
		"slow calls":            {func(_, r *report) { r.Mean *= 3 }, "mean"},
		"only call is unlucky":  {func(old, r *report) { old.Done, r.Done, r.Mean = 1, 1, r.Mean+heartbeat }, ""},
		"only call is slow":     {func(old, r *report) { old.Done, r.Done, r.Mean = 1, 1, r.Mean+2*heartbeat }, "mean"},
		"one slow call":         {func(_, r *report) { r.Slowest *= 4 }, "slowest"},
		"takeover by the TTL":   {func(_, r *report) { r.Takeover = 5 * time.Second }, "takeover"},
		"slow stop":             {func(_, r *report) { r.Stop *= 5 }, "stop"},
		"more traffic":          {func(_, r *report) { r.Sent *= 2 }, "sent"},
		"more writes":           {func(_, r *report) { r.Written *= 2 }, "written"},
		"events run twice":      {func(_, r *report) { r.Applied *= 2 }, "applied"},
		"lost messages":         {func(_, r *report) { r.Lost = 50 }, "lost"},
		"costs of more calls":   {func(_, r *report) { r.Done, r.Sent, r.Written, r.Applied = 200, 2<<20, 2<<20, 200 }, ""},
		"new finding":           {func(_, r *report) { r.Findings = []string{"a"} }, "doctor"},
		"doctor failed before":  {func(old, r *report) { old.Findings, r.Findings = []string{"a"}, []string{"b"} }, ""},
		"program failed before": {func(old, r *report) { old.Failed, r.Sent = 1, 9<<20 }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			before, now := usual, usual
			c.change(&before, &now)

			got := slices.Collect(maps.Keys(regressions(before, now)))
			if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || got[0] != c.want) {
				t.Errorf("worse: %q, want %q", got, c.want)
			}
		})
	}
}
