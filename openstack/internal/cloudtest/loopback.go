package cloudtest

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

// Loopback returns a function that yields addresses for nodes on this machine: 127.X.Y.1, 127.X.Y.2
// and so on. X and Y are specific to this test. Each node has its own address, so all nodes can use
// the same ports.
func Loopback(t testing.TB) func(n int) string {
	if runtime.GOOS != "linux" {
		t.Skip("this system has one loopback address")
	}
	x, y := 1+rand.N(250), rand.N(250)
	return func(n int) string { return fmt.Sprintf("127.%d.%d.%d", x, y, n) }
}
