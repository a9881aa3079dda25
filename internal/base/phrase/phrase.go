// Package phrase formats values for sentences that operators read.
package phrase

import (
	"fmt"
	"strings"
)

// Count returns "1 peer" or "2 peers".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Size formats a number of bytes.
func Size(n int64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	amount, units := float64(n)/(1<<10), []string{"KiB", "MiB", "GiB", "TiB"}
	for amount >= 1<<10 && len(units) > 1 {
		amount, units = amount/(1<<10), units[1:]
	}
	return fmt.Sprintf("%.1f %s", amount, units[0])
}

// List returns "a", "a and b" or "a, b and c".
func List(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// Error returns the text of err without the names of kith's packages.
func Error(err error) string {
	text := err.Error()
	for _, name := range []string{"kith: ", "kv: ", "httpapi: ", "peers: ", "secret: ", "clusterkey: ", "link: ", "invalid: "} {
		text = strings.ReplaceAll(strings.TrimPrefix(text, name), ": "+name, ": ")
	}
	return text
}
