package plan

import "slices"

// sameZone reports whether two workers can fail together. Those without a zone fail alone.
func sameZone(a, b candidate) bool { return a.zone != "" && a.zone == b.zone }

// successorsInOtherZones gives the shards of each zone successors outside it, as far as those have
// room. It chooses them so that the shards are balanced again when the whole zone is gone.
func successorsInOtherZones(weights []int, c constraints, owners, current, successors []int) {
	inZone := make(map[string][]int)
	for i, owner := range owners {
		if owner != none && c.zones[owner] != "" {
			inZone[c.zones[owner]] = append(inZone[c.zones[owner]], i)
		}
	}

	counts := countOwned(len(weights), owners)
	for zone, shards := range inZone {
		others := slices.Clone(weights)
		for w := range others {
			if c.zones[w] == zone {
				others[w] = 0
			}
		}

		// The shards of one owner take turns, so that its loss alone is spread, too.
		slices.SortStableFunc(shards, func(a, b int) int { return owners[a] - owners[b] })
		shareOut(shards, c.gains(len(owners), others, counts), current, successors)
	}
}
