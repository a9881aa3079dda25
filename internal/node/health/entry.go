package health

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/phrase"
)

// There is no majority, because voters do not answer at the changed addresses or ports of their entries.
var entryChanged = kind{"entry-changed", problem, aboutNodes, unhealthy}

// changedAdvice replaces recoverAdvice while changed entries explain the missing voters.
const changedAdvice = "first check the entries that have changed in the peers list"

// OwnEntry is what members have found out about the IP address in the node's entry.
type OwnEntry struct {
	Untried    bool       // it is new, and they are about to try it
	Unreached  netip.Addr // the address, if they do not reach the node there
	Configured bool       // Config.Bind or Config.Advertise is set
}

// isDoubtful reports whether a restart could give the node an address that does not work.
func (e OwnEntry) isDoubtful() bool { return e.Untried || e.Unreached.IsValid() }

// unreachedEntry adds that members do not reach the node at its address in the list.
func (d *diagnosis) unreachedEntry(n *Node) {
	s, entry := &n.Status, n.List.Entry
	listed := netip.AddrPortFrom(entry.Unreached, s.ControlAddr.Port())
	if listed == s.ControlAddr {
		d.add(addressWrong, s.Name, "members cannot reach %s at %s, its address in the peers list", s.Name, listed).
			remedy(": correct that entry, or allow TCP and UDP to its ports in the firewall")
		return
	}

	ifRight := "make the machine reachable there"
	if entry.Configured {
		ifRight = "stop the node, and change Config.Bind or Config.Advertise as well"
	}
	d.add(addressWrong, s.Name, "members cannot reach %s at %s, its address in the peers list, so it stays at %s",
		s.Name, entry.Unreached, s.ControlAddr.Addr()).
		remedy(": correct that entry; if the address is right, %s", ifRight)
}

// changedEntries adds that changed entries explain the lack of a majority.
func (d *diagnosis) changedEntries(n *Node) {
	if names := n.changedVoters(); len(names) > 0 && LacksQuorum(n.Consensus) {
		d.add(entryChanged, only(names), "the entries of these voters have changed, and they do not answer there: %s", phrase.List(names)).
			remedy("; correct the peers list, or start them and allow their new addresses and ports in the firewall")
	}
}

// changedVoters returns the voters that are not reached at their changed entries. It returns none if
// they do not explain the lack of a majority. If the node knows no voters, all listed peers count.
func (n *Node) changedVoters() (changed []string) {
	voters := Voters(n.Consensus)
	total, lost := len(voters), len(n.List.Gone)
	if total == 0 {
		total = n.List.Listed
	}

	for _, m := range n.Missing {
		switch {
		case len(voters) > 0 && !slices.Contains(voters, m.Name):
		case m.Changed:
			changed = append(changed, m.Name)
		default:
			lost++
		}
	}

	if n.List.Entry.Unreached == n.Status.ControlAddr.Addr() && n.List.Entry.Unreached.IsValid() {
		return append(changed, n.Status.Name) // it gets no answers to its packets, so any peer can look lost
	}
	if 2*lost >= total || 2*(lost+len(changed)) < total {
		return nil
	}
	return changed
}
