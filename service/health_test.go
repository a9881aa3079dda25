package service

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestVerdict has one check per second. "." passes or serves; a letter is an error or a reason.
func TestVerdict(t *testing.T) {
	minute := strings.Repeat(".", 60)
	for _, tt := range []struct{ name, checks, want string }{
		{"healthy", "...", "..."},
		{"one failure", ".a..", ".a.."},
		{"a slow start is no relapse", "aa.b.", "aa.b."},
		{"relapses", ".a.b...c.....", ".a.bbb.ccccc."},
		{"a failure restarts the probation", ".a.b..c...", ".a.bbbbbb."},
		{"a good minute forgives", ".a.b..." + minute + "c.", ".a.bbb." + minute + "c."},
		{"the reason changes once a minute", "a" + strings.Repeat("b", 60) + "c", strings.Repeat("a", 60) + "bb"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := verdicts(tt.checks); got != tt.want {
				t.Errorf("\nchecks %s\ngot    %s\nwant   %s", tt.checks, got, tt.want)
			}
		})
	}
}

func TestProbationIsBounded(t *testing.T) {
	relapses := ""
	for _, passes := range []int{1, 3, 5, 9, 17, 33, 61, 61} {
		relapses += "a" + strings.Repeat(".", passes)
	}
	if got := verdicts("." + relapses); !strings.HasSuffix(got, "."+strings.Repeat("a", 61)+".") {
		t.Errorf("it ends with %s", got[len(got)-70:])
	}
}

func verdicts(checks string) (result string) {
	var v verdict
	for i, check := range checks {
		var failure error
		if check != '.' {
			failure = errors.New(string(check))
		}

		v = v.next(time.Unix(int64(i), 0), failure, time.Second)
		result += (v.reason + ".")[:1]
	}
	return result
}
