package boottime

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestClock: the clock never goes back, and runs as fast as Go's own.
func TestClock(t *testing.T) {
	clock := Clock()
	before, began := clock(), time.Now()
	for time.Since(began) < 10*time.Millisecond {
		if now := clock(); now < before {
			t.Fatalf("the clock went back from %v to %v", before, now)
		}
	}
	if counted := clock() - before; counted < 9*time.Millisecond {
		t.Errorf("the clock counted %v in 10 ms", counted)
	}
}

func TestClockCountsVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := Clock()
		before := clock()
		time.Sleep(time.Hour)

		if counted := clock() - before; counted != time.Hour {
			t.Errorf("the clock counted %v in an hour", counted)
		}
	})
}
