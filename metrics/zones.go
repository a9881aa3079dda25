package metrics

import "github.com/kith-go/kith"

// zones sends nothing for a cluster without zones.
func (o output) zones(s kith.Status) {
	if s.Zone != "" {
		gauge(o, "kith_zone_info", "The zone of the node that answers; always 1.", 1, "zone", s.Zone)
	}

	type tally struct{ members, voters, working int }
	var all tally
	zones := make(map[string]tally)
	for _, m := range s.Consensus.Members {
		add := func(t tally) tally {
			return tally{t.members + 1, t.voters + truth(m.Voter), t.working + truth(m.Voter && m.Connected)}
		}
		if all = add(all); m.Zone != "" {
			zones[m.Zone] = add(zones[m.Zone])
		}
	}

	for zone, t := range zones {
		gauge(o, "kith_zone_members", "Voters and learners in a zone.", t.members, "zone", zone)
		gauge(o, "kith_zone_voters", "Voters in a zone.", t.voters, "zone", zone)
		if s.Consensus.State == "leader" {
			critical := t.working > 0 && all.working-t.working <= all.voters/2
			gauge(o, "kith_zone_critical", "Whether the loss of a zone would stop writes, as the leader knows.", truth(critical), "zone", zone)
		}
	}
}
