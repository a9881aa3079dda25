package ticker_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/ticker"
)

func TestRunDropsMissedTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 75*time.Millisecond)
		defer cancel()

		var ticks []int64
		began := time.Now()
		ticker.Run(ctx, 10*time.Millisecond, func() {
			if ticks = append(ticks, time.Since(began).Milliseconds()); len(ticks) == 2 {
				time.Sleep(35 * time.Millisecond)
			}
		})
		if want := []int64{10, 20, 55, 60, 70}; !slices.Equal(ticks, want) {
			t.Errorf("ticks at %v ms, want %v", ticks, want)
		}
	})
}

func TestTimerInRealTime(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	timer := ticker.NewTimer(ctx)
	defer timer.Close()

	for d := -time.Microsecond; d < 200*time.Microsecond; d += time.Microsecond {
		if at := time.Now().Add(d); !timer.SleepUntil(at) || time.Now().Before(at) {
			t.Fatalf("a sleep of %v has ended early", d)
		}
	}

	time.AfterFunc(time.Millisecond, cancel)
	if timer.SleepUntil(time.Now().Add(time.Hour)) || timer.SleepUntil(time.Now()) {
		t.Error("a sleep has succeeded after the end of the context")
	}
}

func TestSharedSleepsEndTogether(t *testing.T) {
	const interval = 100_000 * time.Hour
	end := func() (earliest, latest time.Time) {
		before := time.Now().Round(0) // the series follows the wall clock
		d := ticker.Shared(interval)
		return before.Add(d), time.Now().Round(0).Add(d)
	}

	earliest, latest := end()
	time.Sleep(time.Millisecond)
	if from, to := end(); from.After(latest) || to.Before(earliest) {
		t.Errorf("a later sleep ends %v later", from.Sub(earliest))
	}
}
