package backlog

import (
	"testing"
	"time"
)

func TestBacklog(t *testing.T) {
	var b Backlog
	b.Add(5, 0, 5)
	if b.Age(5, time.Hour) != 0 {
		t.Errorf("an applied index was kept: %v", b.notices)
	}

	for i := range uint64(1000) {
		b.Add(10+i, time.Duration(i)*time.Second, 5)
		b.Add(7, time.Duration(i)*time.Second, 5) // of a voter that lags
	}
	if len(b.notices) > maxNotices {
		t.Errorf("%d notices", len(b.notices))
	}

	const now = 1000 * time.Second
	for applied, want := range map[uint64]time.Duration{5: now, 19: now - 10*time.Second, 1009: 0} {
		if got := b.Age(applied, now); got != want {
			t.Errorf("with %d applied the age is %v, want %v", applied, got, want)
		}
	}
}
