package consensus

import (
	"testing"
	"time"
)

// Raft's ticks grow with the time that a majority takes, and while there is no leader.
func TestTickRatio(t *testing.T) {
	for _, c := range []struct {
		response, sync time.Duration
		leaderless     uint64 // ticks
		want           uint64
	}{
		{0, 0, 0, 1},
		{150 * time.Millisecond, 0, 0, 1},
		{300 * time.Millisecond, 0, 0, 2},
		{300 * time.Millisecond, 500 * time.Millisecond, 0, 6},
		{time.Minute, 0, 0, maxTickRatio},
		{0, 0, electionTicks, 1},
		{0, 0, 4 * electionTicks, 3},
		{0, 0, 1000 * electionTicks, maxTickRatio},
	} {
		p := timing{response: c.response, sync: c.sync, since: 100}
		if got := p.ratio(100+c.leaderless, c.leaderless > 0); got != c.want {
			t.Errorf("%+v: %d ticks for one of raft's", c, got)
		}
	}
}

// One slow sample counts at once, and is forgotten gradually.
func TestSlowest(t *testing.T) {
	d := slowest(0, 800*time.Millisecond)
	if d != 800*time.Millisecond {
		t.Errorf("one slow sample: %v", d)
	}
	samples := 0
	for ; d > 100*time.Millisecond; samples++ {
		d = slowest(d, time.Millisecond)
	}
	if samples < 4 || samples > 20 {
		t.Errorf("forgotten after %d fast samples", samples)
	}
}
