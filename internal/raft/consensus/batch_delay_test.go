package consensus

import (
	"testing"
	"time"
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

func TestCountCommands(t *testing.T) {
	p := proposals{proposer: 300}
	for range 5 {
		if _, err := p.add([]byte("not decoded")); err != nil {
			t.Fatal(err)
		}
	}
	batch := p.nextBatch(1)
	if n := countCommands(batch); n != 5 {
		t.Errorf("%d commands, want 5", n)
	}
}
