package main

import (
	"testing"
	"time"
)

func TestSummarize(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	start := &ownership{claims: []workerSet{1, 1, 2}}

	for name, c := range map[string]struct {
		records []record
		want    summary
	}{
		"kill": {
			[]record{{at(10), killed, 0, 0}, {at(40), gained, 1, 2}, {at(15), gained, 0, 1}, {at(20), callFailed, 0, 1}},
			summary{noOwner: 30 * time.Millisecond, served: at(40), changed: at(40), moves: 2, failed: [workers]int{1: 1}},
		},
		"pause": {
			[]record{{at(10), paused, 0, 1}, {at(30), gained, 2, 0}, {at(50), continued, 0, 1}, {at(53), lost, 2, 1}},
			summary{noOwner: 20 * time.Millisecond, twoOwners: 3 * time.Millisecond, served: at(30), changed: at(53), moves: 1},
		},
		"gaps add up": {
			[]record{{at(1), lost, 0, 0}, {at(3), gained, 0, 1}, {at(7), lost, 0, 1}, {at(8), gained, 0, 0}},
			summary{noOwner: 3 * time.Millisecond, served: at(8), changed: at(8), moves: 2},
		},
	} {
		if got := summarize(start, c.records); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
