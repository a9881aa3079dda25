package doctor

import (
	"testing"
	"time"
)

func TestOnlyAnUnbrokenDelayLasts(t *testing.T) {
	const s = time.Second
	var w delayWatch
	now := time.Now()
	for i, round := range []struct{ delay, want time.Duration }{
		{s, 0}, {s, 0}, {s, 0}, {0, 0}, {s, 0}, {s, 0}, {s, 0}, {2 * s, 2 * s}, {0, 0}, {s, 0},
	} {
		now = now.Add(watchPause)
		w.update(now, round.delay, 0)
		if got := w.lasting(round.delay); got != round.want {
			t.Errorf("round %d: %v, want %v", i, got, round.want)
		}
	}
}

func TestSmallDelaysDoNotKeepALargeOne(t *testing.T) {
	var w delayWatch
	w.update(time.Now(), time.Second, 0)
	for syncs := range uint64(2 * syncWindow) {
		w.update(time.Now(), 50*time.Millisecond, syncs)
	}
	if got := w.diskTime(time.Second, 0); got != 850*time.Millisecond {
		t.Errorf("the disk is blamed for %v of a second", got)
	}
}

func TestDelayExplainsFsyncsUntilTheyAreForgotten(t *testing.T) {
	var w delayWatch
	w.update(time.Now(), time.Second, 500)
	w.update(time.Now(), 0, 600)
	if got := w.diskTime(time.Second, 0); got != 0 {
		t.Errorf("right after the load, the disk is blamed for %v", got)
	}
	if w.diskTime(time.Minute, 0) == 0 {
		t.Error("a delay of a second explains an fsync of a minute")
	}

	w.update(time.Now(), 0, 501+syncWindow)
	if got := w.diskTime(time.Second, 0); got != time.Second {
		t.Errorf("long after the load, the disk is blamed for %v", got)
	}
}
