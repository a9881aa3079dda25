package phrase

import (
	"cmp"
	"testing"
)

func TestCompareVersions(t *testing.T) {
	// Gossip shortens a version to two numbers if the tags leave no room.
	ordered := []string{
		"", "a.b.c.d.e", "0.9", "0.9.0", "0.9.2", "0.9.10", "0.10.0-dev", "0.10.0-rc.1+modified",
		"0.10", "0.10.0", "0.10.0+own-build", "0.10.1-dev", "1.0.0",
	}
	for i, a := range ordered {
		for j, b := range ordered {
			if got, want := CompareVersions(a, b), cmp.Compare(i, j); got != want {
				t.Errorf("CompareVersions(%q, %q) = %d, want %d", a, b, got, want)
			}
		}
	}
}
