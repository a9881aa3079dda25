package consensus

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Raft's ticks grow with the time that a majority takes, and while there is no leader.
func TestTickRatio(t *testing.T) {
	for _, c := range []struct {
		response   time.Duration
		leaderless uint64 // ticks
		want       uint64
	}{
		{0, 0, 1},
		{150 * time.Millisecond, 0, 1},
		{300 * time.Millisecond, 0, 2},
		{time.Second, 0, 6},
		{maxResponse, 0, 8},
		{0, timeouts.ElectionTicks, 1},
		{0, 4 * timeouts.ElectionTicks, 3},
		{0, 1000 * timeouts.ElectionTicks, 8},
	} {
		p := timing{response: c.response, since: 100}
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

// A short election timeout grows as soon as answers are slow for it, up to the same limit.
func TestShortTimeoutStretches(t *testing.T) {
	const ms = time.Millisecond
	for response, want := range map[time.Duration]time.Duration{
		0: 100 * ms, 39 * ms: 100 * ms, 40 * ms: 200 * ms, 300 * ms: 800 * ms, maxResponse: 4 * time.Second,
		10 * time.Second: 25 * time.Second, // only late nodes answer so slowly
	} {
		p := timing{response: response}
		if got := p.stretch(100*ms, 0, false); got != want {
			t.Errorf("answers take %v: got %v, want %v", response, got, want)
		}
	}
}

// The replica's ticks keep their rate with each election timeout, and do not catch up after a pause.
func TestTicksKeepTheirRate(t *testing.T) {
	for _, timeout := range []time.Duration{100, 130, 300, 499, 500} {
		p, now := timing{own: timeout * time.Millisecond}, time.Now()
		for range 2 {
			ticks := 0
			for end := now.Add(10 * time.Second); now.Before(end); now = now.Add(p.step()) {
				if p.tickIsDue(now) {
					ticks++
				}
			}
			if ticks < 199 || ticks > 201 {
				t.Errorf("%v: %d ticks in 10 s", p.own, ticks)
			}
			now = now.Add(time.Minute)
		}
	}
}
