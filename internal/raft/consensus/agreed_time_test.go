package consensus

import (
	"testing"
	"time"
)

func TestAgreedClock(t *testing.T) {
	const s = 1000 // agreed time is in milliseconds
	c := agreedClock{base: 100 * s, at: time.Hour, heard: 100 * s}
	for _, step := range []struct {
		what   string
		after  time.Duration // since the start
		hears  uint64        // 0: nothing
		agreed uint64
	}{
		{"advances with the clock", time.Minute, 0, 160 * s},
		{"an entry is ahead of this node", time.Minute, 200 * s, 200 * s},
		{"the same time again is ignored", 2 * time.Minute, 200 * s, 260 * s},
		{"an old time is ignored", 2 * time.Minute, 210 * s, 260 * s},
		{"the leader's clock is slightly slower", 62 * time.Minute, 3850 * s, 3850 * s},
		{"advances from there", 63 * time.Minute, 0, 3910 * s},
	} {
		now := time.Hour + step.after
		if step.hears != 0 {
			c.update(step.hears, now)
		}
		if got := c.now(now); got != step.agreed {
			t.Errorf("%s: got %d, want %d", step.what, got, step.agreed)
		}
	}
}

func TestTimeEntryDue(t *testing.T) {
	const day = 24 * 3600 * 1000
	kept, entries := uint64(0), 0
	for now := uint64(0); now < day; now += 50 {
		if timeEntryDue(kept, now, day, now) {
			kept = now
			entries++
		}
		if lost := now - kept; lost > max(minTimeInterval, min(now, day-kept)/8) {
			t.Fatalf("a restart after %d ms would lose %d ms", now, lost)
		}
	}
	if entries == 0 || entries > 120 {
		t.Errorf("%d entries in a day, for one key that expires after it", entries)
	}
	if !timeEntryDue(kept, day, day, day) {
		t.Error("no entry when the key is due")
	}
}
