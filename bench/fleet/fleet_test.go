package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/bench/harness/smoke"
)

func TestMain(m *testing.M) { smoke.Main(m, main) }

// TestSmoke runs all measurements briefly.
func TestSmoke(t *testing.T) {
	profiles := t.TempDir()
	smoke.Run(t, []string{"-quick", "-profile", profiles}, []string{
		`idle CPU per node: kith \S+ % three \S+ % ratio \S+`,
		`write at the leader, p50: kith \S+ ms three \S+ ms ratio \S+`,
		`linearizable read at a follower, p50: kith \S+ ms three \S+ ms ratio \S+`,
		`memory of an idle observer: kith \S+ MiB three \S+ MiB ratio \S+`,
		`descriptors of an idle observer: kith \S+ three \S+ ratio \S+`,
		`all observers started at once are ready: kith \S+ s`,
		`observers that did not join, ended or lost their session: kith 0`,
		`a change reaches all observers, p99: kith \S+ ms etcd \S+ ms ratio \S+`,
	})

	for _, name := range []string{"voter-0-idle.cpu.pprof", "observer-0-start.cpu.pprof", "observer-0-changes.heap.pprof"} {
		if info, err := os.Stat(filepath.Join(profiles, name)); err != nil || info.Size() == 0 {
			t.Errorf("%s is missing or empty: %v", name, err)
		}
	}
}

func TestSlowestWatcherCounts(t *testing.T) {
	at := func(ms ...int64) (times []time.Time) {
		for _, each := range ms {
			times = append(times, time.UnixMilli(each))
		}
		return times
	}

	took := untilAll(at(0, 100, 200), [][]time.Time{at(3, 109, 201), at(5, 102, 202)})
	if want := []time.Duration{5e6, 9e6, 2e6}; !slices.Equal(took, want) {
		t.Fatalf("times %v, want %v", took, want)
	}
	if p50, p99 := percentile(took, 50), percentile(took, 99); p50 != 5e6 || p99 != 9e6 {
		t.Errorf("p50 %v, p99 %v", p50, p99)
	}
}
