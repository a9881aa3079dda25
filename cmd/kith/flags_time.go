package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/httpapi"
)

// A time without a unit is in milliseconds, as in the API, and scripts rely on that. Most other
// tools take seconds, so kith points out numbers that were probably meant as seconds.

// timeUnits ends the help of every flag for a duration.
const timeUnits = "; in milliseconds, or with a unit: ms, s, m, h, d"

// bareRule says how a flag treats a positive number without a unit.
type bareRule struct {
	least    time.Duration // smaller values are refused, because they would fail
	usual    time.Duration // smaller values get a warning
	destroys bool          // a mistake deletes data, so only a number that is clearly in milliseconds passes
}

// bareRules has the rules by the name of the flag. Other flags have usualRule.
var (
	bareRules = map[string]bareRule{
		"backup-every":        {usual: time.Minute, destroys: true}, // each backup replaces an older one
		"forget-after":        {least: time.Minute},
		"longest-session-ttl": {least: time.Second},
		"session-ttl":         {least: time.Second},
		"ttl":                 {least: 500 * time.Millisecond, usual: time.Second}, // of a client's session
		"election-timeout":    {},
		"interval":            {usual: 100 * time.Millisecond},
		"timeout":             {usual: 100 * time.Millisecond},
	}
	usualRule = bareRule{usual: time.Second}
)

// check returns a warning or an error if text is a number that was probably meant as seconds. The
// zero rule accepts everything.
func (r bareRule) check(text string) (warning string, err error) {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n == 0 || r == (bareRule{}) {
		return "", nil
	}

	d := time.Duration(n) * time.Millisecond
	roundAsSeconds := n%60 == 0 && n%500 != 0         // such as 300, 3600 and 86400
	roundAsMilliseconds := n%1000 == 0 && n%3600 != 0 // such as 5000 and 30000
	if d >= max(r.least, r.usual) && !roundAsSeconds {
		return "", nil
	}

	meaning := fmt.Sprintf("%d means %v, because a number without a unit is in milliseconds", n, d)
	switch {
	case d < r.least:
		return "", fmt.Errorf("%s, and the minimum is %v: for seconds, write %ds", meaning, r.least, n)
	case r.destroys && !roundAsMilliseconds:
		return "", fmt.Errorf("%s: write %ds, or %[2]dms if you mean that", meaning, n)
	}
	return fmt.Sprintf("%s: write %ds, or %[2]dms if you mean that", meaning, n), nil
}

// timeFlag adds a flag for a duration, with the rule for its name.
func timeFlag(f *pflag.FlagSet, p *time.Duration, name, usage string) {
	rule, ok := bareRules[name]
	timeFunc(f, either(ok, rule, usualRule), name, usage, func(d time.Duration) { *p = d })
}

// timeFunc adds a flag that passes its duration to set.
func timeFunc(f *pflag.FlagSet, rule bareRule, name, usage string, set func(time.Duration)) {
	warningFlag(f, name, usage+timeUnits, func(text string) (string, error) {
		d, err := httpapi.ParseDuration(text)
		if err != nil {
			return "", err
		}
		set(d)
		return rule.check(text)
	})
}
