package retry_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
)

func TestDelaysDoubleUpToMax(t *testing.T) {
	b := retry.Backoff{Min: 10, Max: 50}
	got := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next(), b.Next()}
	b.Reset()
	got = append(got, b.Next())

	if want := []time.Duration{10, 20, 40, 50, 50, 10}; !slices.Equal(got, want) {
		t.Errorf("the delays are %v, want %v", got, want)
	}
	for failures, want := range map[int]time.Duration{-1: 10, 0: 10, 2: 20, math.MaxInt: 50} {
		if got := b.After(failures); got != want {
			t.Errorf("the delay after %d failures is %v, want %v", failures, got, want)
		}
	}
}

func TestJitter(t *testing.T) {
	seen := make(map[time.Duration]bool)
	for range 1000 {
		seen[retry.Jitter(4)] = true
	}
	if len(seen) != 3 || !seen[2] || !seen[3] || !seen[4] {
		t.Errorf("Jitter(4) has returned %v, want 2, 3 and 4", seen)
	}
	if got := retry.Jitter(-1); got != 0 {
		t.Errorf("Jitter(-1) = %v", got)
	}
}

func TestSleepEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		b, start := retry.Backoff{Min: time.Second, Max: time.Hour}, time.Now()

		sleeps := 0
		for b.Sleep(ctx) {
			sleeps++
		}

		// The first six delays add up to between 31.5 and 63 seconds.
		if took := time.Since(start); took != time.Minute || sleeps < 5 || sleeps > 6 {
			t.Errorf("%d sleeps have ended in %v", sleeps, took)
		}
	})
}
