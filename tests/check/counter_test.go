package check

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
)

func TestCheckAdditions(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func([]addition)
		want string
	}{
		"sound":            {func([]addition) {}, "<nil>"},
		"another sum":      {func(a []addition) { a[2].value = 2 }, "wrong sum"},
		"ignored bound":    {func(a []addition) { a[1].AtMost = 1 }, "passed its bound"},
		"reordered":        {func(a []addition) { a[0].called, a[0].returned = 9, 10 }, "later call"},
		"lost":             {func(a []addition) { a[2].receipt = 0 }, "contradicts its receipt"},
		"not done":         {func(a []addition) { a[1].outcome = outcome.NotDone }, "contradicts its receipt"},
		"needless refusal": {func(a []addition) { a[3].AtMost = 4 }, "wrongly refused"},
		"stale refusal":    {func(a []addition) { a[3].AtMost, a[3].value = 2, 2 }, "wrongly refused"},
		"another end": {func(a []addition) {
			a[3] = addition{Delta: -1, outcome: outcome.Unknown, receipt: 9}
		}, "final value"},
	} {
		one := Addition{Delta: 1, AtMost: 3}
		history := []addition{
			{Addition: one, called: 1, returned: 2, outcome: outcome.Done, value: 1, revision: 1, receipt: 1},
			{Addition: one, called: 3, returned: 4, outcome: outcome.Unknown, receipt: 2},
			{Addition: one, called: 5, returned: 6, outcome: outcome.Done, value: 3, revision: 3, receipt: 3},
			{Addition: one, called: 7, returned: 8, outcome: outcome.NotDone, value: 3, refused: true},
		}
		tc.edit(history)
		if err := checkAdditions(history, 3); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %s", name, err, tc.want)
		}
	}
}
