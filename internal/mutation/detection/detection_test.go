package detection

import (
	"path/filepath"
	"testing"

	"github.com/kith-go/kith/internal/testutil/testcode"
)

// CI does not run TestEachBugIsCaught, so it notices a safety bug only if it runs the listed test.
func TestCIRunsSafetyTests(t *testing.T) {
	packages := make(map[string]map[string]bool)
	for _, d := range All() {
		if packages[d.Package] == nil {
			var err error
			packages[d.Package], err = testcode.Uses(filepath.Join("../../..", d.Package), "Costly", "BriefVariable")
			if err != nil {
				t.Fatal(err)
			}
		}

		switch costly, exists := packages[d.Package][d.Test()]; {
		case !exists:
			t.Errorf("%s: %s has no %s", d.Bug, d.Package, d.Test())
		case costly && d.IsSafety():
			t.Errorf("%s: CI skips %s in %s as costly; use long.Test in it and in its helpers", d.Bug, d.Test(), d.Package)
		}
	}
}
