package main

import (
	"errors"
	"strings"
	"testing"
	"testing/fstest"
)

// These tests build nothing. "make faults" checks that seeds repeat.

func TestParseBatch(t *testing.T) {
	for text, want := range map[string]batch{
		"faults:7":     {suites[0], 7, 7},
		"shards:1-100": {suites[1], 1, 100},
		"faults":       {},
		"faults:1-":    {},
		"faults:-1":    {},
		"faults:2-1":   {},
		"fault:1":      {},
	} {
		if got, err := parseBatch(text, 0); got != want || (err != nil) != (want == batch{}) {
			t.Errorf("%s: %+v, error %v; want %+v", text, got, err, want)
		}
	}
}

func TestSuiteAloneHasFreshSeeds(t *testing.T) {
	if b, err := parseBatch("shards", 500); b.name != "shards" || b.first != 500 || b.last < 1<<40 || err != nil {
		t.Errorf("%+v, error %v", b, err)
	}
}

func TestPatchesAddUp(t *testing.T) {
	library := fstest.MapFS{"p/a.go": {Data: []byte("x y x")}, "p/b.go": {Data: []byte("z")}}
	changed := make(map[string]string)
	err := errors.Join(patch{"p/*.go", "x", "($0)"}.apply(library, changed), patch{"p/a.go", "y", "+"}.apply(library, changed))
	if err != nil || len(changed) != 1 || changed["p/a.go"] != "(x) + (x)" {
		t.Errorf("changed %q, error %v", changed, err)
	}
}

func TestOtherLibrariesDoNotFit(t *testing.T) {
	for release, want := range map[string]string{
		"go1.99.0":       "not for go1.99.0",
		goRelease + ".1": patches[0].files + " lacks",
	} {
		_, err := patchLibrary(release, fstest.MapFS{patches[0].files: {Data: []byte("package runtime")}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", release, err, want)
		}
	}
}

func TestHashCoversLogAndSchedule(t *testing.T) {
	first := result{output: "a\nend of schedule 0x1\n--- PASS (1s)\n"}
	for output, same := range map[string]bool{
		"a\nend of schedule 0x1\n--- PASS (2s)\n": true,
		"a\nend of schedule 0x2\n--- PASS (1s)\n": false,
		"b\nend of schedule 0x1\n--- PASS (1s)\n": false,
		"a": false,
	} {
		other := result{output: output}
		if err := first.compare(other); (err == nil) != same || (first.hash() == other.hash()) != same {
			t.Errorf("%q: hashes %s and %s, error %v", output, first.hash(), other.hash(), err)
		}
	}
}

func TestReport(t *testing.T) {
	const lines = "a_test.go:1: counted \"slow\": late\na_test.go:2: covered \"a node is paused\"\na.go:3: follower reads: 21\n"
	results := make(chan result, 2)
	results <- result{seed: 1, output: lines + lines}
	results <- result{seed: 2, output: "time=0 level=INFO msg=noise\nb_test.go:1: two holders\n", err: errors.New("exit status 1")}
	close(results)

	var out strings.Builder
	if err := (&runner{out: &out, mutation: "bug"}).report(batch{suites[0], 1, 2}, results); err == nil {
		t.Error("the batch has passed")
	}
	for text, want := range map[string]bool{
		"two holders": true,
		"--- FAIL: go run ./tests/repeat -v -mutation bug faults:2\n": true,
		"covered 2 faults in which a node is paused":                  true,
		"faults: slow: 1 of 2 seeds":                                  true,
		"2 histories have 42 reads at a follower":                     true,
		"noise": false,
	} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("%q is in the output: %v, want %v\n%s", text, !want, want, &out)
		}
	}
}

func TestCountAboveLimitFails(t *testing.T) {
	limit := limitOf(suites[0].name, "new", recordedSeeds)
	for _, hits := range []int{limit, limit + 1} {
		results := make(chan result, recordedSeeds)
		for range hits {
			results <- result{output: `a_test.go:1: counted "new": late`}
		}
		for range recordedSeeds - hits {
			results <- result{}
		}
		close(results)

		err := (&runner{out: new(strings.Builder)}).report(batch{suite: suites[0]}, results)
		if (err != nil) != (hits > limit) {
			t.Errorf("%d seeds: error %v", hits, err)
		}
	}
}

// Half of the seeds have ordinary clusters.
func TestRareLossOfSessionsUsuallyFails(t *testing.T) {
	limit := limitOf("faults", "lost session, ordinary", recordedSeeds)
	if p := exceeds(limit, recordedSeeds/2, 0.05); p <= 0.5 {
		t.Errorf("a loss in 5 %% of ordinary clusters exceeds the limit %d with the probability %.2f", limit, p)
	}
}

func TestLimitsFollowSizeOfBatch(t *testing.T) {
	for suite, misses := range limits {
		for miss, recorded := range misses {
			of := func(seeds int) int { return limitOf(suite, miss, seeds) }
			if of(1) != 1 || 2*of(100) <= recorded || of(100) > recorded || of(20) >= recorded || of(200) != recorded || of(1000) != 5*recorded {
				t.Errorf("%s, %s: the limits for 1, 20, 100, 200 and 1000 seeds are %v", suite, miss, []int{of(1), of(20), of(100), of(200), of(1000)})
			}
		}
	}
}
