package scrape

import (
	"slices"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/kithtype"
)

// zones sends the metrics of zones, or nothing if the cluster has no zones.
func (o *output) zones(s kith.Status) {
	if s.Zone != "" {
		gauge(o, "kith_zone_info", "The zone of the node that answers; always 1.", 1, "zone", s.Zone)
	}

	var all []kithtype.ConsensusMember
	members, voters := make(map[string]int), make(map[string]int)
	for _, m := range s.Consensus.Members {
		all = append(all, kithtype.ConsensusMember(m))
		members[m.Zone]++
		voters[m.Zone] += truth(m.Voter)
	}
	delete(members, "")

	critical := health.CriticalZones(all)
	for zone := range members {
		gauge(o, "kith_zone_members", "Voters and learners in a zone.", members[zone], "zone", zone)
		gauge(o, "kith_zone_voters", "Voters in a zone.", voters[zone], "zone", zone)
		if s.Consensus.State == "leader" {
			gauge(o, "kith_zone_critical", "Whether the loss of a zone would stop writes. Only the Raft leader reports it.",
				truth(slices.Contains(critical, zone)), "zone", zone)
		}
	}
}
