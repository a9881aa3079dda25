package shard

import (
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/plan"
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
	if slices.ContainsFunc(w.basis, func(c plan.Candidate) bool { return c.Zone != m.set.manager.zoneOf(c.Node) }) {
		w.settled = false
	}
}
