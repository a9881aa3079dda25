package proposal

import (
	"testing"
	"time"
)

// One window meets these paths one after the other. It fills each, and keeps its queue short.
// The measurement spans a drain on every path. After a drain most of the window is sent at once, so
// the slowest result takes the target time plus the delay.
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
		measured := max(2*drainRounds*path.delay, 10*time.Second)
		settled, bytes, slowest := now.Add(time.Minute), 0, time.Duration(0)
		for now.Sub(settled) < measured {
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

		rate := float64(bytes) / measured.Seconds()
		if rate < 0.95*float64(path.rate) || slowest > (path.delay+each+slack)*5/2 {
			t.Errorf("%+v: %.0f bytes per second, within %v", path, rate, slowest)
		}
	}
}

// A disk becomes slow while all items are large. A result takes four of its writes.
func TestWindowFollowsDisk(t *testing.T) {
	const size, fsync = 300_000, 100 * time.Millisecond
	for name, tt := range map[string]struct {
		write       func(items int) time.Duration
		least, most int // items in flight
	}{
		"slow fsyncs":   {func(int) time.Duration { return fsync }, 40, maxWindow/size + 1},
		"low bandwidth": {func(items int) time.Duration { return fsync * time.Duration(items) }, 1, 12},
	} {
		var w Window
		now := time.Now()
		w.Done(w.Send(size, now.Add(-time.Millisecond)), now)

		var flying []Flight
		for range drainRounds - 1 {
			for flying = nil; w.Admits(size); {
				flying = append(flying, w.Send(size, now))
			}

			items := (len(flying) + 3) / 4
			for range 4 {
				w.Synced(int64(items*size), tt.write(items))
				now = now.Add(tt.write(items))
			}
			for _, f := range flying {
				w.Done(f, now)
			}
		}

		if len(flying) < tt.least || len(flying) > tt.most {
			t.Errorf("%s: %d items are in flight", name, len(flying))
		}
	}
}
