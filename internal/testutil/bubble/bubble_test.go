package bubble

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

// TestConcurrentTimers crashes the process within a second if the race detector is on and
// GOMAXPROCS is above 1.
func TestConcurrentTimers(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	for range 20 {
		Test(t, func(t *testing.T) {
			var wg sync.WaitGroup
			for range 20 {
				wg.Go(func() {
					for range 500 {
						timer := time.NewTimer(0)
						select {
						case <-timer.C:
						default:
						}
						timer.Stop()
					}
				})
			}
			wg.Wait()
		})
	}
	if after := runtime.GOMAXPROCS(0); after != before {
		t.Errorf("GOMAXPROCS is %d after the test, was %d before", after, before)
	}
}

// TestOverlappingTests: GOMAXPROCS stays at 1 until the last of several tests has ended.
func TestOverlappingTests(t *testing.T) {
	if !raceDetector {
		t.Skip("GOMAXPROCS only changes with the race detector")
	}
	before := runtime.GOMAXPROCS(0)
	var l limit
	l.reduce()
	l.reduce()
	l.restore()
	if n := runtime.GOMAXPROCS(0); n != 1 {
		t.Errorf("GOMAXPROCS is %d while one of two tests runs, want 1", n)
	}
	l.restore()
	if n := runtime.GOMAXPROCS(0); n != before {
		t.Errorf("GOMAXPROCS is %d after both tests, was %d before", n, before)
	}
}
