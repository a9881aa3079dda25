package logbudget

import (
	"fmt"
	"testing"
	"time"
)

func TestBudget(t *testing.T) {
	var b Budget
	start := time.Unix(0, 0)
	for _, step := range []struct {
		after      time.Duration
		keys, want int
	}{
		{0, 3, 3},
		{time.Second, 3, 0},
		{2 * time.Second, 1000, PerMinute - 3},
		{time.Minute - 1, 1000, 0},
		{time.Minute, 1000, PerMinute},
	} {
		allowed := 0
		for key := range step.keys {
			if b.Allow(fmt.Sprint(key), start.Add(step.after)) {
				allowed++
			}
		}
		if allowed != step.want {
			t.Errorf("after %v, %d of %d messages are allowed, want %d", step.after, allowed, step.keys, step.want)
		}
	}
}
