package boottime

import (
	"testing"
	"time"
)

func TestCachedClock(t *testing.T) {
	wall, monotonic, boot := 1000*time.Hour, time.Duration(0), time.Hour
	pass := func(d time.Duration) { wall, monotonic, boot = wall+d, monotonic+d, boot+d }

	var readings int
	var preempted time.Duration // after each reading
	c := newCachedClock(func() time.Duration {
		defer pass(preempted)
		readings++
		return boot
	})
	c.cheap = func() (time.Duration, time.Duration) { return wall, monotonic }

	for _, step := range []struct {
		name     string
		do       func()
		readings int
	}{
		{"the start", func() {}, 1},
		{"a moment", func() { pass(maxAge - 1) }, 0},
		{"a while", func() { pass(1) }, 1},
		{"a suspend", func() { wall, boot = wall+time.Minute, boot+time.Minute }, 1},
		{"a step of the wall clock", func() { wall += time.Hour }, 1},
		{"a suspend and a step back", func() { wall, boot = wall-time.Hour, boot+time.Minute }, 1},
		{"a wait for a CPU", func() { pass(maxAge); preempted = time.Second }, 1},
		{"a reading that was slow", func() { preempted = 0 }, 1},
	} {
		readings = 0
		step.do()
		if got := c.now(); got != boot || readings != step.readings {
			t.Errorf("after %s: %v with %d readings, want %v with %d", step.name, got, readings, boot, step.readings)
		}
	}
}
