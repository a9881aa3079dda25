// Package profile keeps tests out of the user's real home directory.
package profile

import "testing"

// Set makes dir the user's home directory until the test ends, on all systems. With "", the user
// has none. Like t.Setenv, it cannot be used in parallel tests.
func Set(t testing.TB, dir string) {
	t.Helper()
	for _, name := range []string{"HOME", "USERPROFILE", "APPDATA"} {
		t.Setenv(name, dir)
	}
}
