// Package need handles programs that a test needs and a machine may lack. The test is skipped, or
// fails if the environment has CI=true, so that CI cannot pass by testing less. Such a test
// counts as long, because "make test" needs only Go.
package need

import (
	"os"
	"os/exec"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
)

// Program returns the path of a program. If it is not in PATH, the test ends as in [Missing].
func Program(t testing.TB, name, debianPackage string) string {
	t.Helper()
	long.Test(t)
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name, debianPackage)
	}
	return path
}

// Pyzmq returns a Python that has pyzmq, or ends the test as in [Missing]. Debian's Python may have
// it even if another one is first in PATH.
func Pyzmq(t testing.TB) string {
	t.Helper()
	long.Test(t)
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		if exec.CommandContext(t.Context(), python, "-c", "import zmq").Run() == nil {
			return python
		}
	}
	Missing(t, "pyzmq", "python3-zmq")
	return ""
}

// Missing ends the test because a program or library is not installed. The argument what names it.
// Call it from the test's goroutine.
func Missing(t testing.TB, what, debianPackage string) {
	t.Helper()
	long.Test(t)
	Unmet(t, "%s is missing: apt-get install %s", what, debianPackage)
}

// Unmet ends the test because the machine lacks something, such as a privilege. Call it from the
// test's goroutine.
func Unmet(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf(format+"; CI=true forbids skipping", args...)
	}
	t.Skipf(format, args...)
}
