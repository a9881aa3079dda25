package proposal

import (
	"testing"
	"time"
)

// One window meets these paths one after the other. It fills each, and keeps its queue short.
func TestWindowFollowsPath(t *testing.T) {
	type arrival struct {
		Flight
		at time.Time
	}
	var w Window
	var flying []arrival
	var now, free time.Time

	for _, path := range []struct {
		delay      time.Duration
		rate, size int
	}{
		{time.Millisecond, 4e6, 500_000},
		{200 * time.Millisecond, 100e6, 50_000},
		{time.Millisecond, 10e6, 10_000},
		{300 * time.Millisecond, 100e3, 1000},
		{time.Second, 1e6, 20_000},
	} {
		each := time.Duration(path.size) * time.Second / time.Duration(path.rate)
		settled, bytes, slowest := now.Add(time.Minute), 0, time.Duration(0)
		for now.Sub(settled) < 10*time.Second {
			for w.Admits(path.size) {
				free = now.Add(max(free.Sub(now), 0) + each)
				flying = append(flying, arrival{w.Send(path.size, now), free.Add(path.delay)})
			}

			f := flying[0]
			flying, now = flying[1:], now.Add(max(f.at.Sub(now), 0))
			if w.Done(f.Flight, now); now.After(settled) {
				bytes, slowest = bytes+f.size, max(slowest, now.Sub(f.sent))
			}
		}

		if bytes < 9*path.rate || slowest > 2*(path.delay+each+slack) {
			t.Errorf("%+v: %d bytes per second, within %v", path, bytes/10, slowest)
		}
	}
}
