package backlog

import (
	"testing"
	"time"
)

func TestBacklog(t *testing.T) {
	var b Backlog
	b.Add(5, 0, 5)
	if b.KnownAt(time.Hour) != 0 || b.Age(5, time.Hour) != 0 {
		t.Errorf("an applied index was kept: %v", b.notices)
	}

	for i := range uint64(1000) {
		b.Add(10+i, time.Duration(i)*time.Second, 5)
		b.Add(7, time.Duration(i)*time.Second, 5) // of a voter that lags
	}
	if len(b.notices) > maxNotices || b.KnownAt(time.Hour) != 1009 {
		t.Errorf("%d notices up to index %d", len(b.notices), b.KnownAt(time.Hour))
	}

	if got := b.KnownAt(2 * time.Second); got != 12 {
		t.Errorf("after 2s it knew index %d, want 12", got)
	}

	const now = 1000 * time.Second
	for applied, want := range map[uint64]time.Duration{5: now, 19: now - 10*time.Second, 1009: 0} {
		if got := b.Age(applied, now); got != want {
			t.Errorf("with %d applied the age is %v, want %v", applied, got, want)
		}
	}
}
