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
		if got, err := parseBatch(text); got != want || (err != nil) != (want == batch{}) {
			t.Errorf("%s: %+v, error %v; want %+v", text, got, err, want)
		}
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
	const exempt = "a_test.go:1: exemption \"slow\": late\n"
	results := make(chan result, 2)
	results <- result{seed: 1, output: exempt + exempt}
	results <- result{seed: 2, output: "time=0 level=INFO msg=noise\nb_test.go:1: two holders\n", err: errors.New("exit status 1")}
	close(results)

	var out strings.Builder
	if err := (&runner{out: &out, mutation: "bug"}).report(batch{suites[0], 1, 2}, results); err == nil {
		t.Error("the batch has passed")
	}
	for text, want := range map[string]bool{
		"two holders": true,
		"--- FAIL: go run ./tests/repeat -v -mutation bug faults:2\n": true,
		`1 of 2 seeds used the exemption "slow"`:                      true,
		"noise":                                                       false,
	} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("%q is in the output: %v, want %v\n%s", text, !want, want, &out)
		}
	}
}
