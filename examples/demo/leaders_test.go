//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestVerifyReports(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	alpha := []report{{"alpha", 7, at(10), 1}, {"alpha", 7, at(20), 3}}

	for name, test := range map[string]struct {
		next   report
		stored int
		want   string
	}{
		"one after the other":     {report{"bravo", 8, at(30), 4}, 4, "2 <nil>"},
		"an unreported increment": {report{"bravo", 8, at(30), 5}, 6, "2 <nil>"},
		"at the same time":        {report{"bravo", 8, at(15), 2}, 3, "two leaders"},
		"with the same token":     {report{"bravo", 7, at(30), 4}, 4, "two leaders"},
		"with an older token":     {report{"bravo", 6, at(30), 4}, 4, "two leaders"},
		"a value twice":           {report{"bravo", 8, at(30), 3}, 3, "an increment was lost"},
		"the counter is behind":   {report{"bravo", 8, at(30), 4}, 3, "an increment was lost"},
	} {
		got := fmt.Sprint(verifyReports(append([]report{test.next}, alpha...), test.stored))
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
