package gossip

import (
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// SetPeers passes the current peers list to gossip: the peers to contact, and their zones.
func SetPeers(g *membership.Gossip, list *peers.Peers, self string) {
	zones := make(map[string]string)
	for _, p := range list.Peers {
		if p.Zone != "" {
			zones[p.Name] = p.Zone
		}
	}

	g.SetListedZones(zones)
	g.SetSeedPeers(SeedPeers(list, self))
}
