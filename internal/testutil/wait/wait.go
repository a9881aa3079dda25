// Package wait lets tests wait for a condition, in real or in virtual time.
package wait

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
)

// Patience is how long [Until] and [NoError] wait. It is generous, because it only ends tests that
// would fail anyway.
const Patience = 2 * time.Minute

// Until blocks until ok returns true, and fails the test after [Patience]. The argument what
// completes the sentence "timed out waiting until". Call it from the test's goroutine.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	if !Within(Patience, ok) {
		t.Fatalf("timed out waiting until %s", what)
	}
}

// NoError blocks until try returns nil, and fails the test with the last error after [Patience].
// Call it from the test's goroutine.
func NoError(t testing.TB, try func() error) {
	t.Helper()
	var err error
	if !Within(Patience, func() bool { err = try(); return err == nil }) {
		t.Fatalf("timed out: %v", err)
	}
}

// Within calls ok until it returns true, and returns false if that takes longer than limit.
func Within(limit time.Duration, ok func() bool) bool {
	deadline := time.Now().Add(limit)
	pause := retry.Backoff{Min: time.Millisecond, Max: 10 * time.Millisecond}

	for !ok() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause.Next())
	}
	return true
}
