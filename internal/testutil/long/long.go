// Package long marks the tests that "make test" leaves to "make test-all".
package long

import (
	"os"
	"testing"
)

// Reason is the message with which a long test is skipped.
const Reason = `long test; "make test-all" runs it`

// SkipVariable names the environment variable with which "make test" skips long tests. It does not
// use -short, because that also makes the property tests draw fewer cases.
const SkipVariable = "SKIP_LONG_TESTS"

// Test skips t if [SkipVariable] is not empty or the flag -short is set. Call it first in a test
// that needs more than about two seconds with the race detector.
func Test(t testing.TB) {
	t.Helper()
	if testing.Short() || os.Getenv(SkipVariable) != "" {
		t.Skip(Reason)
	}
}
