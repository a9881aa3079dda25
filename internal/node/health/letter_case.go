package health

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

var (
	// The names of two zones or members differ only in letter case.
	namesAlike = kind{"names-alike", warning, aboutZones, 0}
)

// letterCase reports the zones and members whose names are probably misspelled. If one zone has two
// spellings, kith cannot tell that the loss of that zone would stop writes.
func (d *diagnosis) letterCase() {
	check := func(what string, names iter.Seq[string]) {
		seen := make(map[string]string)
		for _, name := range slices.Compact(slices.Sorted(names)) {
			lower := strings.ToLower(name)
			if other, ok := seen[lower]; ok {
				d.add(namesAlike, "", "the %s %s and %s differ only in letter case, and count as two", what, other, name).
					of(name).
					remedy("if they are the same, use one spelling")
			}
			seen[lower] = name
		}
	}

	zones := d.zonesByName()
	check("zones", maps.Values(zones))
	check("members", maps.Keys(zones))
}
