// Package quantity reads durations and sizes as people type them.
package quantity

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Duration is [time.ParseDuration], and also accepts leading days of 24 hours, as in "1d12h".
func Duration(text string) (time.Duration, error) {
	days, rest, found := strings.Cut(text, "d")
	if !found {
		return time.ParseDuration(text)
	}

	hours, errDays := time.ParseDuration(days + "h")
	more, errRest := time.ParseDuration(cmp.Or(rest, "0"))
	if errDays != nil || errRest != nil || strings.Trim(days, decimal) != "" || strings.ContainsAny(rest, "+-") ||
		hours > (math.MaxInt64-more)/24 {
		return 0, fmt.Errorf("invalid duration %q", text)
	}
	return 24*hours + more, nil
}

// decimal has the characters of a number without a sign.
const decimal = "0123456789."

// sizeUnits lacks "m", which is a thousandth in Kubernetes and a mebibyte in Docker.
var sizeUnits = map[string]float64{
	"": 1, "k": 1e3,
	"K": 1e3, "M": 1e6, "G": 1e9, "T": 1e12,
	"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
}

// Size reads a positive number of bytes. As in Kubernetes, K, M, G and T are powers of 1000, and
// Ki, Mi, Gi and Ti powers of 1024. A "B" may follow.
func Size(text string) (uint64, error) {
	unit := strings.TrimLeft(text, decimal)
	n, err := strconv.ParseFloat(strings.TrimSuffix(text, unit), 64)
	factor := sizeUnits[strings.TrimSuffix(strings.TrimSpace(unit), "B")]

	size := math.Round(n * factor)
	if err != nil || size < 1 || size >= math.MaxInt64 || factor == 1 && size != n {
		return 0, fmt.Errorf("%q is not a positive number of bytes, such as 512MiB or 1G", text)
	}
	return uint64(size), nil
}
