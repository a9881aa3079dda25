package main

import (
	"errors"
	"testing"
)

func TestRepeats(t *testing.T) {
	t.Chdir("../..")
	for _, tt := range []struct {
		name   string
		unless []string
		kept   []string // has tests with the same names
		want   string
	}{
		{"brief", lessIfBrief, nil, "TestExit|TestHang|TestLong|TestLongSubtest|TestNeeds|TestParallel|TestStuckBesideAnother"},
		{"short", lessIfShort, nil, "TestExit|TestHang|TestParallel|TestStuckBesideAnother"},
		{"not done in another package", lessIfShort, []string{sample}, ""},
	} {
		r := make(repeats)
		if err := errors.Join(r.keep(tt.kept), r.add([]string{sample}, tt.unless)); err != nil {
			t.Fatal(err)
		}
		if got, want := r.skip(), "-skip=^("+tt.want+")$"; got != want {
			t.Errorf("%s: got %s, want %s", tt.name, got, want)
		}
	}
}
