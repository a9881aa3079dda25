package consensus

import (
	"testing"
	"time"
)

func TestBacklog(t *testing.T) {
	var b backlog
	b.add(notice{5, 0}, 5)
	if b.knownAt(time.Hour) != 0 || b.age(5, time.Hour) != 0 {
		t.Errorf("an applied index was kept: %v", b.notices)
	}

	for i := range uint64(1000) {
		b.add(notice{10 + i, time.Duration(i) * time.Second}, 5)
		b.add(notice{7, time.Duration(i) * time.Second}, 5) // of a voter that lags
	}
	if len(b.notices) > maxNotices || b.knownAt(time.Hour) != 1009 {
		t.Errorf("%d notices up to index %d", len(b.notices), b.knownAt(time.Hour))
	}

	if got := b.knownAt(2 * time.Second); got != 12 {
		t.Errorf("after 2s it knew index %d, want 12", got)
	}

	const now = 1000 * time.Second
	for applied, want := range map[uint64]time.Duration{5: now, 19: now - 10*time.Second, 1009: 0} {
		if got := b.age(applied, now); got != want {
			t.Errorf("with %d applied the age is %v, want %v", applied, got, want)
		}
	}
}

func FuzzDecodeReport(f *testing.F) {
	f.Add(encodeValues(report{Committed: 1, Configuration: 2, Stranded: 3, Reach: 4, Linked: true}))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := decodeReport(body)
		if err != nil {
			return
		}
		if again, err := decodeReport(append(encodeValues(r), "a later field"...)); err != nil || again != r {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
	})
}

func TestReportOfEarlierRelease(t *testing.T) {
	want := report{Committed: 1, Blocked: true}
	body := append([]byte{7: 1, 23: 0}, 1)
	if got, err := decodeReport(body); got != want || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := decodeReport(body[1:]); err == nil {
		t.Error("a shorter report was accepted")
	}
}
