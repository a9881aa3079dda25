package discovery

import "slices"

// These remedies are for setups in which nodes wait forever. A node cannot distinguish such a setup
// from peers that have not started yet.
const (
	remedyHealth = "DNS must list nodes before they are healthy (on Kubernetes, set publishNotReadyAddresses)"
	remedySeeds  = "name each expected node in Config.Join (--join): one node, a load balancer, " +
		"or DNS that returns a sample of its records is not enough"
	remedyPorts = "start the node at each address; its control port must be 1000 above its message port, " +
		"and forwarded ports must keep their numbers; for two unrelated ports, use a peers file with control_port"
)

// remedies returns what to check if rounds like this one continue.
func remedies(seeds []seed, found reports, expect int) (all []string) {
	unresolved := slices.ContainsFunc(seeds, func(s seed) bool { return s.err != nil })
	silent := slices.ContainsFunc(seeds, func(s seed) bool { return s.err == nil && len(s.failures()) > 0 })

	names := found.names()
	disagree := slices.ContainsFunc(names, func(name string) bool {
		return found[name].Found != nil && !slices.Equal(found[name].Found, names)
	})

	addresses := 0
	for _, s := range seeds {
		addresses += max(len(s.answers), 1)
	}
	tooFew := len(found) < expect && (addresses < expect || !unresolved && !silent)

	if tooFew || disagree {
		all = append(all, remedySeeds)
	}
	if tooFew || unresolved {
		all = append(all, remedyHealth)
	}
	if silent {
		all = append(all, remedyPorts)
	}
	return all
}
