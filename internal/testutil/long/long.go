// Package long marks the tests that "make test" leaves to "make test-all".
package long

import "testing"

// Reason is the message with which a long test is skipped.
const Reason = `long test; "make test-all" runs it`

// Test skips t if the flag -short is set. Call it first in a test that needs more than about three
// seconds on an idle machine.
func Test(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip(Reason)
	}
}
