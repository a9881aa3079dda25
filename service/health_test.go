package service

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestVerdict has one check per second. "." passes or serves; a letter is an error or a reason.
// "m" is ErrMaintenance, and a fallback has a capital.
func TestVerdict(t *testing.T) {
	for _, tt := range []struct{ name, checks, want string }{
		{"healthy", "...", "..."},
		{"single failures", ".a.aa.aa.", "........."},
		{"three in a row", ".abcd.aaa.", "...CC...A."},
		{"never healthy", "aaaa.", "aaaa."},
		{"maintenance", ".ma.", ".mm."},
		{"maintenance during an outage", ".aaama.", "...Amm."},
		{"the reason changes once a minute", "a" + strings.Repeat("b", 60) + "c", strings.Repeat("a", 60) + "bb"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := verdicts(tt.checks); got != tt.want {
				t.Errorf("\nchecks %s\ngot    %s\nwant   %s", tt.checks, got, tt.want)
			}
		})
	}
}

func verdicts(checks string) (result string) {
	var v verdict
	for i, check := range checks {
		var failure error
		if check == 'm' {
			failure = ErrMaintenance
		} else if check != '.' {
			failure = errors.New(string(check))
		}

		v = v.next(time.Unix(int64(i), 0), failure, DefaultFailures)
		letter := (v.reason + ".")[:1]
		if v.fallback {
			letter = strings.ToUpper(letter)
		}
		result += letter
	}
	return result
}
