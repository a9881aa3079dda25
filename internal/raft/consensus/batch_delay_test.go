package consensus

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/proposal"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

func TestBatchDelay(t *testing.T) {
	const applied = time.Hour
	for _, tc := range []struct {
		name     string
		entries  []int // commands in each so far
		commands int   // now
		since    time.Duration
		want     time.Duration
	}{
		{"no entry yet", nil, 1, 0, 0},
		{"one command at a time", []int{1, 1, 1, 1}, 1, 0, 0},
		{"two in the last entry", []int{1, 1, 2}, 1, 0, maxBatchDelay},
		{"two in the last entry but one, after some time", []int{1, 2, 1}, 1, maxBatchDelay / 4, maxBatchDelay * 3 / 4},
		{"all are there", []int{2, 2, 2}, 2, 0, 0},
		{"more are there", []int{2, 2, 2}, 3, 0, 0},
		{"the delay is over", []int{2, 2, 2}, 1, maxBatchDelay, 0},
		{"the delay is long over", []int{2, 2, 2}, 1, time.Minute, 0},
		{"two were long ago", []int{2, 2, 1, 1, 1}, 1, 0, 0},
		{"too many to wait for", []int{maxExpected + 1, maxExpected + 1}, 1, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := batchDelay{idle: applied}
			for _, n := range tc.entries {
				b.proposed(n)
			}
			if got := b.remaining(applied+tc.since, tc.commands); got != tc.want {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}

// TestBatchDelayJoinsGroups: the leader waits until the callers that were answered have joined
// those that wait.
func TestBatchDelayJoinsGroups(t *testing.T) {
	const applied = time.Hour
	var b batchDelay
	b.proposed(10)
	b.applied(applied, 6)

	const delay = maxBatchDelay + 16*commandDelay
	for _, tc := range []struct {
		commands    int
		since, want time.Duration
	}{{6, 0, delay}, {15, delay / 4, delay * 3 / 4}, {16, 0, 0}, {15, delay, 0}} {
		if got := b.remaining(applied+tc.since, tc.commands); got != tc.want {
			t.Errorf("%d commands after %v: got %v, want %v", tc.commands, tc.since, got, tc.want)
		}
	}

	b.proposed(8000)
	b.applied(applied, 0)
	if got := b.remaining(applied, 1); got != maxGroupDelay {
		t.Errorf("after a burst: got %v, want %v", got, maxGroupDelay)
	}
}

// TestBatchDelayBacksOff: commands that arrive independently of results are seldom delayed, and the
// leader notices when callers begin to return.
func TestBatchDelayBacksOff(t *testing.T) {
	var b batchDelay
	// run returns how many of 1,000 entries were delayed, if this many callers return meanwhile.
	run := func(returning int) (delayed int) {
		for range 1000 {
			commands := 20
			b.applied(0, commands)
			if b.remaining(0, commands) > 0 {
				delayed++
				commands = min(commands+returning, b.group)
			}
			b.proposed(commands)
		}
		return delayed
	}

	if delayed := run(1); delayed > 25 {
		t.Errorf("%d entries were delayed in vain", delayed)
	}
	if delayed := run(80_000); delayed < 1000-1<<maxMisses {
		t.Errorf("only %d entries waited for callers that return", delayed)
	}
}

func TestCountCommands(t *testing.T) {
	p := proposal.NewPending(1)
	p.ReplaceRegistration(5, 0)
	for range 5 {
		p.Add(new(statepb.Command), proposal.Data, "")
	}
	batch := p.NextBatch(1)
	if n := countCommands(batch); n != 5 {
		t.Errorf("%d commands, want 5", n)
	}
}
