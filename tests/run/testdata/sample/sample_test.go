// Package sample has tests for the tests of the runner.
package sample

import (
	"os"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
)

func TestExit(t *testing.T) {
	if os.Getenv("SAMPLE_EXIT") != "" {
		t.Log("last words")
		os.Exit(3)
	}
}

func TestLong(t *testing.T) {
	long.Test(t)
	if err := os.WriteFile(os.Getenv("SAMPLE_MARKER"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestLongSubtest(t *testing.T) {
	t.Run("long", func(t *testing.T) { long.Test(t) })
}

func TestCostly(t *testing.T) { long.Costly(t) }

func TestNeeds(t *testing.T) { need.Program(t, "no-such-program", "nothing") }

func TestParallel(t *testing.T) { t.Parallel() }

func TestHang(t *testing.T) {
	for os.Getenv("SAMPLE_HANG") != "" {
		t.Log("output is no progress")
		time.Sleep(100 * time.Millisecond)
	}
}

func TestStuckBesideAnother(t *testing.T) {
	if os.Getenv("SAMPLE_HANG") == "" {
		return
	}

	stuck := make(chan struct{})
	t.Run("stuck", func(t *testing.T) {
		t.Parallel()
		close(stuck)
		time.Sleep(time.Hour)
	})
	t.Run("passes", func(t *testing.T) {
		t.Parallel()
		<-stuck
	})
}
