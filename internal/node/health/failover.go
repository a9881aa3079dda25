package health

import (
	"net/netip"

	"github.com/kith-go/kith/internal/base/phrase"
)

var (
	// The cluster has several machines, and writes stop if a certain one fails. Two machines need a third.
	noFailover = kind{"no-failover", notice, aboutQuorum, 0}
)

// failover reports a cluster of several machines that cannot survive the loss of one particular
// machine. A cluster of one node, or with all its voters on one machine, is not expected to fail
// over.
func (d *diagnosis) failover(n *Node) {
	const onlyVoter = "there is no failover, because %s is the only voter; writes stop if it fails"

	switch voters := Voters(n.Consensus); {
	case len(voters) != 1:
		d.sharedHost(voters, n.Hosts)
	case n.List.Listed > 2:
		d.add(noFailover, voters[0], onlyVoter, voters[0]).remedy("three nodes vote once three peers work steadily")
	case n.List.Listed == 2:
		d.add(noFailover, voters[0], onlyVoter, voters[0]).
			remedy("add a third machine; a small one is enough, where you run").run("kith agent --tie-breaker")
	case len(n.Consensus.Observers) > 0:
		d.add(noFailover, voters[0], onlyVoter, voters[0]).remedy("run nodes that are not observers on three machines")
	}
}

// sharedHost reports that a majority of the voters, but not all, share one IP address.
func (d *diagnosis) sharedHost(voters []string, hosts map[string]netip.Addr) {
	at := make(map[netip.Addr][]string)
	for _, name := range voters {
		if host := hosts[name]; host.IsValid() && !host.IsLoopback() {
			at[host] = append(at[host], name)
		}
	}

	for host, names := range at {
		if len(at) > 1 && 2*len(names) > len(voters) {
			d.add(noFailover, "", "the voters %s share the address %s, and writes stop if that machine fails", phrase.List(names), host).
				blame(names...).
				remedy("give each voter its own machine")
		}
	}
}
