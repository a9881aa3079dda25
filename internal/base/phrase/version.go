package phrase

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// CompareVersions orders versions of kith for a list, oldest first: 0.9.0, 0.10.0-dev, 0.10.0.
// Text without numbers, such as "" for an unknown version, comes before all releases.
func CompareVersions(a, b string) int {
	return cmp.Or(slices.Compare(versionKey(a), versionKey(b)), cmp.Compare(a, b))
}

// versionKey returns the three numbers of a version, and then 0 for a pre-release or 1 for a release.
func versionKey(version string) []int {
	version, _, _ = strings.Cut(version, "+")
	version, _, isPreRelease := strings.Cut(version, "-")

	key := make([]int, 4)
	for i, number := range strings.SplitN(version, ".", 3) {
		key[i], _ = strconv.Atoi(number) // other text counts as 0
	}
	if !isPreRelease {
		key[3] = 1
	}
	return key
}
