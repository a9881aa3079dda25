package drainer

import (
	"slices"
	"testing"
	"time"
)

func TestVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		phases []int // seconds in which the check passes, fails, passes, and so on
		want   []int // the seconds at which a drain begins, ends, begins, and so on
	}{
		"short failures":        {[]int{1, 5, 1, 5, 1}, nil},
		"a failure":             {[]int{10, 10, 60}, []int{15, 50}},
		"never passed":          {[]int{0, 1, 60}, []int{0, 31}},
		"a failure in recovery": {[]int{10, 10, 20, 1, 60}, []int{15, 71}},
		"relapses double":       {[]int{10, 10, 40, 10, 70, 10, 130}, []int{15, 50, 65, 130, 145, 270}},
		"ten healthy minutes":   {[]int{10, 10, 630, 10, 40}, []int{15, 50, 655, 690}},
		"at most ten minutes": {
			[]int{10, 10, 590, 10, 590, 10, 590, 10, 590, 10, 590, 10, 690, 10, 690},
			[]int{15, 50, 615, 680, 1215, 1340, 1815, 2060, 2415, 2900, 3015, 3620, 3715, 4320},
		},
	} {
		var v verdict
		var got []int
		second := 0
		for i, length := range c.phases {
			for range length {
				now, before := time.Unix(int64(second), 0), v.drains
				if v = v.next(now, now, i%2 == 1); v.drains != before {
					got = append(got, second)
				}
				second++
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the drain changes at %v, want %v", name, got, c.want)
		}
	}
}
