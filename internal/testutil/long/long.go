// Package long marks the tests that "go test ./..." and "make test" leave to "make test-all".
package long

import (
	"flag"
	"os"
	"testing"
)

// Reason is the message with which a long test is skipped.
const Reason = `left to "make test-all"`

// Variable names the environment variable that switches long tests on, with the value 1.
const Variable = "LONG_TESTS"

// Test skips t unless [Variable] is 1 or the flag -run has selected t. With the flag -short, it
// always skips t. Call it first in a test that needs more than about a second.
func Test(t testing.TB) {
	t.Helper()
	_, isBenchmark := t.(*testing.B)
	selected := isBenchmark || flag.Lookup("test.run").Value.String() != ""

	if testing.Short() || !selected && os.Getenv(Variable) != "1" {
		t.Skip(Reason)
	}
}

// BriefVariable names the environment variable that switches costly tests off, with the value 1.
const BriefVariable = "BRIEF_TESTS"

// Costly is like [Test], and also skips t in CI, which has a time budget. The release check runs such
// tests. Call it instead of Test in a test that computes for more than about three seconds, unless
// internal/mutation relies on the test to catch a safety bug.
func Costly(t testing.TB) {
	t.Helper()
	Test(t)

	if os.Getenv(BriefVariable) == "1" {
		t.Skip(`costly: left to "make release-check"`)
	}
}
