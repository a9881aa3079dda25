// Package leak fails a package's tests if they leave goroutines behind.
package leak

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// timeout covers the slowest goroutine that ends by itself: memberlist's Shutdown does not
// wait for a probe in progress, and a probe takes up to eight probe intervals.
const timeout = 15 * time.Second

// Main runs the tests of m and exits. If they pass, it waits up to 15 seconds for all other
// goroutines to end, and fails if some remain.
func Main(m *testing.M) {
	code := m.Run()
	if code == 0 {
		code = check()
	}
	os.Exit(code)
}

func check() int {
	deadline := time.Now().Add(timeout)
	for {
		err := goleak.Find()
		if err == nil {
			return 0
		}
		if time.Now().After(deadline) {
			fmt.Fprintf(os.Stderr, "goroutines are left after the tests: %v\n", err)
			return 1
		}
	}
}
