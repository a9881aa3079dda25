// Package bubble runs tests in virtual time, as testing/synctest does, and avoids a crash of Go 1.26's race detector.
//
// All timers of a synctest bubble share one context of the race detector. Two goroutines that run expired timers at
// the same time corrupt it, and the process dies with "ThreadSanitizer: CHECK failed" or a SIGSEGV
// (https://go.dev/issue/78156). With GOMAXPROCS=1 this cannot happen. The detector still finds data races, because it
// checks how goroutines synchronize, not when they run.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Test is [synctest.Test]. With the race detector on, it sets GOMAXPROCS to 1 until all tests
// that run in bubbles have ended. It is safe for concurrent use.
func Test(t *testing.T, fn func(t *testing.T)) {
	t.Helper()
	if raceDetector {
		processors.reduce()
		defer processors.restore()
	}
	synctest.Test(t, fn)
}

// processors limits the whole process, hence a package-level variable.
var processors limit

// limit keeps GOMAXPROCS at 1 while at least one test needs it.
type limit struct {
	mu     sync.Mutex // guards the fields below
	tests  int
	before int // GOMAXPROCS before the first of these tests
}

func (l *limit) reduce() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tests == 0 {
		l.before = runtime.GOMAXPROCS(1)
	}
	l.tests++
}

func (l *limit) restore() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tests--
	if l.tests == 0 {
		runtime.GOMAXPROCS(l.before)
	}
}
