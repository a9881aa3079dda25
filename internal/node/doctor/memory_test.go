package doctor

import (
	"math"
	"testing"
)

func TestMemoryLimit(t *testing.T) {
	const none = math.MaxInt64
	for _, test := range []struct {
		cgroup, heap, want int64
		collected          bool
	}{
		{0, none, 0, false},
		{1000, none, 1000, false},
		{1000, 2000, 1000, false},
		{1000, 1000, 1000, true},
		{1000, HeapLimit(1000), 1000, true},
		{1000, 450, 500, true},
		{0, 1440 << 20, 1600 << 20, true}, // the sizing rule for the default quota
	} {
		if got, collected := memoryLimit(test.cgroup, test.heap); got != test.want || collected != test.collected {
			t.Errorf("%+v: got %d, %v", test, got, collected)
		}
	}
}
