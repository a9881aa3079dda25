package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
)

// Must ends the test after an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// NoError returns v, and panics after an error.
func NoError[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// CheckError checks that err wraps want, has the outcome and contains all of words.
func CheckError(t *testing.T, what string, err error, outcome kith.Outcome, want error, words ...string) {
	t.Helper()
	if !errors.Is(err, want) || kith.OutcomeOf(err) != outcome {
		t.Errorf("%s: got %v (%v); want %v (%v)", what, err, kith.OutcomeOf(err), want, outcome)
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%s: %q does not contain %q", what, err, w)
		}
	}
}

// TakesAtMost runs fn, and fails the test if it takes too long.
func TakesAtMost(t *testing.T, limit time.Duration, what string, fn func()) {
	t.Helper()
	began := time.Now()
	fn()
	if took := time.Since(began); took > limit {
		t.Errorf("%s after %v, want %v at most", what, took, limit)
	}
}

// WithTimeout returns a context that ends after d.
func WithTimeout(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// CanceledContext returns a context that has ended.
func CanceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// Pause waits for 100 ms, or until ctx ends.
func Pause(ctx context.Context) {
	select {
	case <-time.After(100 * time.Millisecond):
	case <-ctx.Done():
	}
}
