package health

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
)

// There is no majority, because voters do not answer at the changed addresses or ports of their entries.
var entryChanged = kind{"entry-changed", problem, aboutNodes, unhealthy}

// changedAdvice replaces recoverAdvice while changed entries explain the missing voters.
var changedAdvice = advice{text: "first check the entries that have changed in the peers list"}

// OwnEntry is what members have found out about the address in the node's entry.
type OwnEntry struct {
	Untried bool // the address is new, and members are about to try it
	// Host is the entry's host if members do not reach the node there, or if Advertise is set.
	Host string
	// ControlPort and MessagePort are set with Host if the node advertises other ports.
	ControlPort, MessagePort uint16
	Advertise                string // Config.Advertise, if it contradicts the entry
	Configured               bool   // Config.Bind or Config.Advertise is set
}

// isDoubtful reports whether a restart could give the node an address that does not work.
func (e OwnEntry) isDoubtful() bool { return e.Untried || e.Host != "" }

// isUnreachable reports whether the node advertises its entry, and members do not reach it there.
func (n *Node) isUnreachable() bool {
	ip, err := netip.ParseAddr(n.List.Entry.Host)
	return err == nil && ip == n.Status.ControlAddr.Addr() && n.List.Entry.ControlPort == 0 && n.List.Entry.Advertise == ""
}

// wrongEntry adds the finding that the node does not work at its address in the list.
func (d *diagnosis) wrongEntry(n *Node) {
	const stays = "members cannot reach %s at %s, its address in the peers list, so it stays at %s"
	const remedy = "correct that entry; if the address is right, %s"
	s, entry := &n.Status, n.List.Entry

	ifRight := "make the machine reachable there"
	switch _, notIP := netip.ParseAddr(entry.Host); {
	case entry.Advertise != "":
		d.add(addressWrong, s.Name, "the peers list has %s at %s, but Config.Advertise keeps it at %s", s.Name, entry.Host, entry.Advertise).
			remedy(remedy, "stop the node, and change Config.Advertise as well")
		return
	case entry.ControlPort != 0:
		listed := fmt.Sprintf("%s with the ports %d and %d", entry.Host, entry.MessagePort, entry.ControlPort)
		d.add(addressWrong, s.Name, stays, s.Name, listed, s.ControlAddr).remedy(remedy, "allow TCP and UDP to those ports in the firewall")
		return
	case n.isUnreachable():
		d.add(addressWrong, s.Name, "members cannot reach %s at %s, its address in the peers list", s.Name, s.ControlAddr).
			remedy("correct that entry, or allow TCP and UDP to its ports in the firewall")
		return
	case notIP != nil:
		ifRight = "correct its record in DNS"
	case entry.Configured:
		ifRight = "stop the node, and change Config.Bind or Config.Advertise as well"
	}
	d.add(addressWrong, s.Name, stays, s.Name, entry.Host, s.ControlAddr.Addr()).remedy(remedy, ifRight)
}

// changedEntries adds a finding if changed entries explain the lack of a majority.
func (d *diagnosis) changedEntries(n *Node) {
	if names := n.changedVoters(); len(names) > 0 && LacksQuorum(n.Consensus) {
		d.add(entryChanged, only(names), "the entries of these voters have changed, and they do not answer there").
			blame(names...).
			because(phrase.List(names)).
			remedy("correct the peers list, or start them and allow their new addresses and ports in the firewall")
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

	if n.isUnreachable() {
		return append(changed, n.Status.Name) // it gets no answers to its packets, so any peer can look lost
	}
	if 2*lost >= total || 2*(lost+len(changed)) < total {
		return nil
	}
	return changed
}
