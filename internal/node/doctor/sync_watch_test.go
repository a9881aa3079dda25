package doctor

import (
	"strings"
	"testing"
	"time"
)

func TestSyncWatch(t *testing.T) {
	// Each letter is ten seconds: with a slow fsync (S), a fast one (f), a whole window of fast
	// ones (F), or none (.).
	hour := strings.Repeat("f", 360)
	for _, test := range []struct {
		name, rounds string
		recovered    bool
	}{
		{"just after a stall", "fSSf", false},
		{"a former stall", "fSSff", true},
		{"time alone proves nothing", "fSf......", false},
		{"rare writes are no relapses", "S...S...S...Sff", true},
		{"a second stall", "SffSff", true},
		{"repeated stalls", "SffSffSffffffff", false},
		{"repeated stalls have ended", "SffSffSfffffffff", true},
		{"stalls that have left the quantiles", "SffSffSFSff", true},
		{"stalls that are hours apart", "S" + hour + "S" + hour + "Sff", true},
		{"the longest wait", "SffS" + hour[10:] + "S" + hour, true},
	} {
		var w syncWatch
		var syncs, slow uint64
		now := time.Now()
		for _, round := range test.rounds {
			now = now.Add(10 * time.Second)
			syncs += map[rune]uint64{'S': 1, 'f': 1, 'F': syncWindow + 1}[round]
			if round == 'S' {
				slow++
			}
			w.update(now, syncs, slow)
		}

		if got := w.recovered(slow); got != test.recovered {
			t.Errorf("%s: recovered is %v", test.name, got)
		}
		if w.beginProbe(now.Add(syncProbePause)) == test.recovered || w.beginProbe(now.Add(time.Minute)) {
			t.Errorf("%s: want one probe at a time, and none after the recovery", test.name)
		}
	}
}
