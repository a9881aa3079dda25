package consensus

import (
	"testing"
	"time"
)

func TestAgreedClock(t *testing.T) {
	const s = 1000 // agreed time is in milliseconds
	c := agreedClock{base: 100 * s, at: time.Hour, heard: 100 * s, term: 1}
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
			c.update(step.hears, 1, false, now)
		}
		if got := c.now(now); got != step.agreed {
			t.Errorf("%s: got %d, want %d", step.what, got, step.agreed)
		}
	}
}

func TestAgreedClockInNewTerm(t *testing.T) {
	for name, tc := range map[string]struct {
		hears uint64
		own   bool
		want  uint64
	}{
		"an entry without a time":      {1000, false, 61_000},
		"the leader is behind":         {2000, false, 2000},
		"its own entry has taken time": {60_900, true, 61_000},
		"its own import is ahead":      {90_000, true, 90_000},
	} {
		c := agreedClock{base: 1000, heard: 1000, term: 1}
		c.update(tc.hears, 2, tc.own, time.Minute)
		if got := c.now(time.Minute); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}

func TestTimeEntryDue(t *testing.T) {
	const day = 24 * 3600 * 1000
	kept, entries := uint64(0), 0
	for now := uint64(0); now < day; now += 50 {
		if timeEntryDue(kept, now, day) {
			kept = now
			entries++
		}
	}
	if entries == 0 || entries > 100 {
		t.Errorf("%d entries in a day, for one key that expires after it", entries)
	}
	if !timeEntryDue(kept, day, day) {
		t.Error("no entry when the key is due")
	}
}
