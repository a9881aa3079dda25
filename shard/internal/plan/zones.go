package plan

import (
	"maps"
	"slices"
)

// sameZone reports whether two workers are in the same zone, and so can fail together. A worker
// without a zone shares a zone with no other worker.
func sameZone(a, b candidate) bool { return a.zone != "" && a.zone == b.zone }

// workersByZone groups the indexes of the workers by zone. zones[w] is the zone of worker w. The
// groups are sorted by the name of their zone.
func workersByZone(zones []string) (groups [][]int) {
	inZone := make(map[string][]int)
	for w, zone := range zones {
		if zone != "" {
			inZone[zone] = append(inZone[zone], w)
		}
	}

	for _, zone := range slices.Sorted(maps.Keys(inZone)) {
		groups = append(groups, inZone[zone])
	}
	return groups
}
