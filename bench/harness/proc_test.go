package harness

import (
	"os"
	"testing"
	"time"
)

func TestProcessStatistics(t *testing.T) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("no /proc")
	}
	before, err := CPUTime([]int{os.Getpid()})
	for start := time.Now(); err == nil && before >= 0; {
		var now time.Duration
		if now, err = CPUTime([]int{os.Getpid()}); now > before {
			break
		}
		if time.Since(start) > time.Minute {
			t.Fatal("the CPU time did not grow for a minute")
		}
	}
	if err != nil {
		t.Error(err)
	}
	if bytes, err := AnonMemory(os.Getpid()); err != nil || bytes < 1<<20 {
		t.Errorf("AnonMemory: %d, %v", bytes, err)
	}
}
