package state

import (
	"fmt"
	"math"
	"testing"
	"time"
)

// A listing by delimiter does not visit the keys in its directories. The times are compared with
// each other, and the best of several counts, so that the load of the machine does not matter.
func TestRangeSkipsDirectories(t *testing.T) {
	const keys = 40_000
	m := New()
	for i := range keys {
		m.replaceItem(nil, &Item{Key: fmt.Sprintf("dir/%d/%d", i%2, i), Revision: 1})
	}

	fastest := func(delimiter string, want int) time.Duration {
		best := time.Duration(math.MaxInt64)
		for range 5 {
			began, n := time.Now(), 0
			for range m.Keys().Range("dir/", delimiter, "") {
				n++
			}
			if best = min(best, time.Since(began)); n != want {
				t.Fatalf("%d items with the delimiter %q, want %d", n, delimiter, want)
			}
		}
		return best
	}

	if level, all := fastest("/", 2), fastest("", keys); level > all/20 {
		t.Errorf("two directories take %v, all their keys %v", level, all)
	}
}
