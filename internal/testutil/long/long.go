// Package long marks the tests that "make test" leaves to "make test-all".
package long

import (
	"os"
	"testing"
)

// Reason is the message with which a long test is skipped.
const Reason = `left to "make test-all"`

// SkipVariable names an environment variable that skips long tests. Unlike -short, it does not make
// the property tests draw fewer cases.
const SkipVariable = "SKIP_LONG_TESTS"

// Test skips t if [SkipVariable] is not empty or the flag -short is set. Call it first in a test
// that needs more than about a second.
func Test(t testing.TB) {
	t.Helper()
	if testing.Short() || os.Getenv(SkipVariable) != "" {
		t.Skip(Reason)
	}
}
