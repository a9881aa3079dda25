package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

func TestListed(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		list           string
		passes, isLong bool // isLong: TestLong runs
	}{
		{"./tests/run/testdata/sample ^TestLong$\n", true, true},
		{"./tests/run/testdata/sample ^TestParallel$\n", true, false},
		{"", false, false},
	} {
		marker, list := filepath.Join(t.TempDir(), "ran"), filepath.Join(t.TempDir(), "list")
		t.Setenv("SAMPLE_MARKER", marker)
		if err := os.WriteFile(list, []byte(tt.list), 0o600); err != nil {
			t.Fatal(err)
		}

		output, err := runCommand(time.Minute, "listed", list)
		if _, missing := os.Stat(marker); (err == nil) != tt.passes || (missing == nil) != tt.isLong {
			t.Errorf("%+v: %v, %v\n%s", tt, err, missing, output)
		}
	}
}
