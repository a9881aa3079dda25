package late_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

// runMeter returns a meter that runs until the test ends.
func runMeter(t *testing.T, simulated func(context.Context)) *late.Meter {
	m := late.NewMeter(simulated)
	var wg sync.WaitGroup
	wg.Go(func() { m.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return m
}

func TestMeterFollowsLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queue late.RunQueue
		m := runMeter(t, queue.Wait)

		for _, step := range []struct {
			what              string
			load, lasts       time.Duration
			wantPeak, isDelay bool
		}{
			{"noise", late.Noise / 2, time.Minute, false, false},
			{"a pause", time.Hour, 10 * time.Second, true, false},
			{"just after it", 0, 200 * time.Millisecond, true, false},
			{"calm", 0, 300 * time.Millisecond, false, false},
			{"the start of a load", 2 * time.Second, time.Second, true, false},
			{"the load", 2 * time.Second, 4 * time.Second, true, true},
			{"its end", 0, 500 * time.Millisecond, false, false},
		} {
			queue.SetDelay(step.load)
			time.Sleep(step.lasts)

			var want time.Duration
			if step.isDelay {
				want = step.load
			}
			if m.Peak() > 0 != step.wantPeak || m.Delay() != want {
				t.Errorf("%s: the peak is %v, and the delay %v", step.what, m.Peak(), m.Delay())
			}
		}
	})
}

func TestMeterSeesComputingGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var computing sync.WaitGroup
	defer computing.Wait()
	defer cancel()

	const goroutines, slice = 8, 10 * time.Millisecond
	m := runMeter(t, nil)
	for range goroutines {
		computing.Go(func() {
			for ctx.Err() == nil {
			}
		})
	}

	for ; m.Delay() < goroutines*slice/2; time.Sleep(slice) {
		if ctx.Err() != nil {
			t.Fatalf("the delay is %v", m.Delay())
		}
	}
}

func TestReportsOfSilentNodesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := late.NewMeter(nil)
		m.Note("a", late.Report{Own: time.Second, All: 2 * time.Second})
		m.Note("b", late.Report{Own: time.Hour})
		if m.Of("b") != late.Max {
			t.Errorf("b is %v late", m.Of("b"))
		}

		m.Note("b", late.Report{})
		if time.Sleep(5 * time.Second); m.Of("a") != time.Second || m.Cluster() != 2*time.Second {
			t.Errorf("a is %v late, and the cluster %v", m.Of("a"), m.Cluster())
		}
		if time.Sleep(5 * time.Second); m.Of("a") != 0 || m.Cluster() != 0 {
			t.Errorf("after a silence a is %v late, and the cluster %v", m.Of("a"), m.Cluster())
		}
	})
}
