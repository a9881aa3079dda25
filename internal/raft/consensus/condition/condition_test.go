package condition_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/kith-go/kith/internal/raft/consensus/condition"
	"github.com/kith-go/kith/internal/testutil/fields"
)

// TestOf runs testdata/symptoms.txt. In each "age", the arguments name the ages that grow together for half
// a minute, and the input sets other facts. The output has each change of the condition.
func TestOf(t *testing.T) {
	datadriven.RunTest(t, "testdata/symptoms.txt", func(t *testing.T, d *datadriven.TestData) string {
		var f condition.Facts
		fields.Set(t, &f, strings.Fields(d.Input)...)

		var out strings.Builder
		var last condition.Condition
		for age := time.Duration(0); age < 30*time.Second; age += 100 * time.Millisecond {
			for _, arg := range d.CmdArgs {
				fields.Set(t, &f, fmt.Sprint(arg.Key, "=", age))
			}
			if c := condition.Of(f); c != last {
				fmt.Fprintf(&out, "%v: %v\n", age, c)
				last = c
			}
		}
		return cmp.Or(out.String(), last.String())
	})
}
