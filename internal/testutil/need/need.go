// Package need handles programs that a test needs and a machine may lack. The test is skipped, or
// fails if the environment has CI=true, so that CI cannot pass by testing less.
package need

import (
	"os"
	"os/exec"
	"testing"
)

// Program returns the path of a program. If it is not in PATH, the test ends as in [Missing].
func Program(t testing.TB, name, debianPackage string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name, debianPackage)
	}
	return path
}

// Missing ends the test because what is not installed. Call it from the test's goroutine.
func Missing(t testing.TB, what, debianPackage string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("%s is missing, and CI=true forbids skipping: apt-get install %s", what, debianPackage)
	}
	t.Skipf("%s is missing: apt-get install %s", what, debianPackage)
}
