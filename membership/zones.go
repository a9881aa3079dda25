package membership

import (
	"cmp"
	"maps"

	"github.com/kith-go/kith/kithtype"
)

// SetListedZones replaces the zones that the peers list gives to nodes, by name; see [Member].Zone.
// It copies the map, and does not block.
func (g *Gossip) SetListedZones(zones map[string]string) { g.members.setListedZones(zones) }

// Zone returns the zone of a node, "" if it has none. For a node that gossip has not seen, it
// returns the listed zone, and known is false if the list gives it no zone. It does not block.
func (g *Gossip) Zone(name string) (zone string, known bool) { return g.members.zone(name) }

// zoneOf returns the zone of a member. The argument listed is the zone from the member's entry in
// the peers list.
func zoneOf(m Member, listed string) string {
	tag := m.Tags[kithtype.ZoneTag]
	if kithtype.ValidateZone(tag) != nil {
		tag = ""
	}
	return cmp.Or(m.ownZone, listed, tag)
}

func (t *memberTable) setListedZones(zones map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.listedZones = maps.Clone(zones)
	for name, previous := range t.members {
		m := previous
		if m.Zone = zoneOf(m, zones[name]); m.Zone != previous.Zone {
			t.members[name] = m
			t.publishLocked(Change{Kind: Updated, Member: m, Previous: previous})
		}
	}
}

func (t *memberTable) zone(name string) (zone string, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if m, ok := t.members[name]; ok {
		return m.Zone, true
	}
	zone = t.listedZones[name]
	return zone, zone != ""
}
