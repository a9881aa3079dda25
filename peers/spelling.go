package peers

import (
	"slices"
	"strings"
)

// oldKeys maps keys of old files, and other likely names, to the current keys.
var oldKeys = map[string]string{
	"host":    "hostname",
	"ipaddr":  "ip_address",
	"address": "ip_address",
	"addr":    "ip_address",
	"ip":      "ip_address",
	"peers":   "replicas",
}

// misspelled returns the known key that key is a misspelling of, or "" if key seems to be unrelated.
func misspelled(known []string, key string) string {
	const longest = 24 // longer than any known key; bounds the work
	if len(key) > longest {
		return ""
	}
	key = simplify(key)
	if meant := oldKeys[key]; slices.Contains(known, meant) {
		return meant
	}
	for _, k := range known {
		if isTypo(simplify(k), key) {
			return k
		}
	}
	return ""
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

func simplify(key string) string { return strings.ToLower(separators.Replace(key)) }

// isTypo reports whether got is want with one letter missing, added, replaced or swapped with the
// next, or with two such mistakes in a long word. In a word of three letters only a swap counts:
// "id" and "kid" are not "pid".
func isTypo(want, got string) bool {
	switch typos := distance(want, got); {
	case typos == 0:
		return true
	case len(want) < 4:
		return typos == 1 && sameLetters(want, got)
	case len(want) < 8:
		return typos == 1
	default:
		return typos <= 2
	}
}

func sameLetters(a, b string) bool {
	x, y := []byte(a), []byte(b)
	slices.Sort(x)
	slices.Sort(y)
	return string(x) == string(y)
}

// distance returns the optimal string alignment distance of two strings, in bytes.
func distance(a, b string) int {
	// d holds the rows for the last two letters of a and the current one.
	d := [3][]int{make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)}
	for j := range d[1] {
		d[1][j] = j
	}
	for i := 1; i <= len(a); i++ {
		d[2][0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			d[2][j] = min(d[1][j]+1, d[2][j-1]+1, d[1][j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[2][j] = min(d[2][j], d[0][j-2]+1)
			}
		}
		d[0], d[1], d[2] = d[1], d[2], d[0]
	}
	return d[1][len(b)]
}
