package quantity

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for text, hours := range map[string]time.Duration{"1d": 24, "1.5d": 36, "2d3h": 51, "0d": 0, "120m": 2} {
		if got, err := Duration(text); err != nil || got != hours*time.Hour {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "d", "1", "1d1", "1d1d", "1h1d", "-1d", "1d-1h", "1day", "106752d", "106751d24h"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestSize(t *testing.T) {
	for text, want := range map[string]uint64{
		"7": 7, "128 B": 128, "2k": 2000, "1G": 1e9, "1GB": 1e9, "1Gi": 1 << 30, "512Mi": 512 << 20, "1.5 GiB": 3 << 29,
		"": 0, "0": 0, "-1": 0, "1.5": 0, "G": 0, "1m": 0, "1e3": 0, "1XiB": 0, "99999999TiB": 0,
	} {
		if got, err := Size(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
