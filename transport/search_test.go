package transport

import (
	"strings"
	"testing"
	"time"
)

func TestSearchStep(t *testing.T) {
	const soon, late = offerTime + 1, searchTime + 1

	for _, tc := range []struct {
		name   string
		flags  string
		waited time.Duration
		want   searchStep
	}{
		{"a candidate", "candidates", 0, stepAsk},
		{"a slow node delays no call", "candidates awaited joining", 0, stepAsk},
		{"a better candidate may follow", "candidates early", searchTime, stepWait},
		{"also for a call that fails fast", "candidates early failFast", soon, stepWait},
		{"but not for long", "candidates early joining", late, stepAsk},
		{"a retry takes what is known", "candidates early retry", 0, stepAsk},
		{"a retry waits for no connection", "early joining retry", 0, stepGiveUp},
		{"a retry waits for a report", "awaited retry", offerTime, stepWait},
		{"but briefly", "early awaited joining retry", soon, stepGiveUp},

		{"no handler", "complete", 0, stepGiveUp},
		{"a node is not connected", "", searchTime, stepWait},
		{"and does not connect", "", late, stepGiveUp},
		{"a node does not report", "early awaited", late, stepGiveUp},
		{"a node is about to connect", "joining", late, stepWait},

		{"FailFast waits for no connection", "failFast", 0, stepGiveUp},
		{"FailFast waits for a report", "failFast awaited", offerTime, stepWait},
		{"but briefly", "failFast awaited", soon, stepGiveUp},
		{"FailFast waits for the first hub", "failFast early awaited", soon, stepWait},
		{"but not for long", "failFast early awaited", late, stepGiveUp},
		{"FailFast waits for this node's admission", "failFast early joining", late, stepWait},
		{"unless a hub has reported", "failFast joining", 0, stepGiveUp},
	} {
		has := func(flag string) bool { return strings.Contains(tc.flags, flag) }
		state := searchState{
			early:         has("early"),
			awaited:       has("awaited"),
			complete:      has("complete"),
			joining:       has("joining"),
			hasCandidates: has("candidates"),
			isRetry:       has("retry"),
			failFast:      has("failFast"),
			waited:        tc.waited,
		}
		if got := state.step(); got != tc.want {
			t.Errorf("%s: the step for %+v is %d, want %d", tc.name, state, got, tc.want)
		}
	}
}
