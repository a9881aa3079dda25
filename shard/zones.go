package shard

import (
	"slices"
	"time"
)

// zoneCheckInterval is how often the planner looks whether the zones of the workers have changed.
const zoneCheckInterval = 2 * time.Second

// zoneOf returns the zone of a node, "" if it has none or that is not known yet.
func (m *Manager) zoneOf(node string) (zone string) {
	if m.zone != nil {
		zone, _ = m.zone(node)
	}
	return zone
}

// watchZones has the planner plan again if a worker is in another zone than in its last plan. Gossip
// may bring the zone after the worker has joined, and an edit of the peers list changes it at any time.
func (m *localMember) watchZones() {
	w := &m.planner
	if !m.isPlanner() || len(w.basis) < 2 || !m.due(w.zonesChecked.Add(zoneCheckInterval)) {
		return
	}

	w.zonesChecked = time.Now()
	m.due(w.zonesChecked.Add(zoneCheckInterval))
	if slices.ContainsFunc(w.basis, func(c candidate) bool { return c.zone != m.set.manager.zoneOf(c.node) }) {
		w.settled = false
	}
}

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
