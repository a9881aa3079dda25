package mutation

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/testcode"
)

var safetyFile = flag.String("safety", "", "the `file` in which TestCIRunsSafetyTests lists those tests for make check")

// leftToRelease lists the bugs whose tests may be costly. They cost only availability. Every other
// bug counts as a safety bug.
var leftToRelease = []Kind{
	DialNameOnly,
	RenewWithoutWriting,
	StepDownAtOnce,
	TrustHeartbeats,
}

// CI does not run TestEachBugIsCaught, so it notices a safety bug only if it runs the listed test.
func TestCIRunsSafetyTests(t *testing.T) {
	var list []byte
	packages := make(map[string]map[string]bool)
	for _, c := range detections {
		if packages[c.pkg] == nil {
			var err error
			if packages[c.pkg], err = testcode.Uses(filepath.Join("../..", c.pkg), "Costly", "BriefVariable"); err != nil {
				t.Fatal(err)
			}
		}

		pattern, _, _ := strings.Cut(c.run, "/")
		name := strings.Trim(pattern, "^$")
		switch costly, exists := packages[c.pkg][name]; {
		case !exists:
			t.Errorf("%s: %s has no %s", c.bug, c.pkg, name)
		case slices.Contains(leftToRelease, c.bug):
		case costly:
			t.Errorf("%s: CI skips %s in %s as costly; use long.Test in it and in its helpers", c.bug, name, c.pkg)
		default:
			list = fmt.Appendln(list, c.pkg, c.run)
		}
	}

	if *safetyFile != "" {
		if err := os.WriteFile(*safetyFile, list, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
