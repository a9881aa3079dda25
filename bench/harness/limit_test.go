package harness

import (
	"os"
	"testing"
	"time"
)

func TestLimit(t *testing.T) {
	dir := t.TempDir()
	l, err := MeasureLimit(dir, 0)
	if err != nil || l.Sync <= 0 || l.RoundTrip <= 0 {
		t.Errorf("got %+v, %v", l, err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("files are left: %v", left)
	}

	const want = "4000 writes per second (one fsync of 200µs and one round trip of 50µs)"
	if got := (Limit{200 * time.Microsecond, 50 * time.Microsecond}).String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
