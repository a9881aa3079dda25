package locate

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// ErrNoMatchingPeer means that it is not clear which peer of the list this node is.
var ErrNoMatchingPeer = errors.New("kith: which peer is this node?")

// isNamed reports whether a setting identifies the node's entry.
func (id Identity) isNamed() bool { return id.Name != "" || id.PID != 0 }

// matches returns the entries that may be this node's, and the criterion that matched. It tries the
// name or PID, else the advertised address, else the machine's host name, else the machine's addresses.
func (id Identity) matches(list *peers.Peers) (found []*peers.Peer, by string) {
	if id.isNamed() {
		i := slices.IndexFunc(list.Peers, func(p *peers.Peer) bool {
			return (id.Name == "" || p.Name == id.Name) && (id.PID == 0 || p.PID == id.PID)
		})
		if i >= 0 {
			found = list.Peers[i : i+1]
		}
		return found, "the configured name or PID"
	}

	if found = byHost(list, id.Advertise); len(found) > 0 {
		return found, "the address of Config.Advertise"
	}
	if id.Hostname != "" { // with an empty name, Local would ask the system
		found = list.Local(id.Hostname)
	}
	if len(found) > 0 {
		return found, "this host's name"
	}
	return byAddress(list, id.Addresses), byOwnAddress
}

// byOwnAddress is the reason for a match by the addresses of the machine, which include loopback.
const byOwnAddress = "an address of this host"

// entry returns this node's entry in the list, nil if no entry or several match.
func (id Identity) entry(list *peers.Peers) *peers.Peer {
	if found, _ := id.matches(list); len(found) == 1 {
		return found[0]
	}
	return nil
}

// namesake returns the peer that has the same name as the host, if nothing else matches this node.
func (id Identity) namesake(list *peers.Peers) *peers.Peer {
	if found, _ := id.matches(list); len(found) > 0 || id.isNamed() {
		return nil
	}
	p, _ := list.Get(id.Hostname)
	return p
}

// IsListed reports whether exactly one entry of the list matches this node.
func (id Identity) IsListed(list *peers.Peers) bool {
	return id.entry(list) != nil || id.namesake(list) != nil
}

// hasMoved reports whether the machine fits a file, but not the server's former list.
func (f Facts) hasMoved(before *peers.Peers, file File) bool {
	if !f.IsListed(before) {
		return f.IsListed(file.List)
	}

	// An entry that matches by name can have any address, as behind NAT. So only a later edit shows a move.
	if slices.ContainsFunc(f.Copies(), func(path string) bool { return f.Files[path].Written.After(file.Written) }) {
		return false
	}
	address := func(list *peers.Peers) (ip netip.Addr) {
		if p := cmp.Or(f.entry(list), f.namesake(list)); p != nil && !p.IsLoopback() {
			ip, _ = netip.ParseAddr(p.IPAddr)
		}
		return ip.Unmap()
	}
	from := address(before)
	return from.IsValid() && !slices.Contains(f.Addresses, from) && slices.Contains(f.Addresses, address(file.List))
}

// MayBeListed reports whether one or more entries of the list match this node.
func (id Identity) MayBeListed(list *peers.Peers) bool {
	found, _ := id.matches(list)
	return len(found) > 0 || id.namesake(list) != nil
}

// awaitsAddress reports whether the node needs an address to find its entry, and the machine has only
// the addresses that exist before its network is configured.
func (id Identity) awaitsAddress() bool {
	return !id.isNamed() && id.Advertise == "" && !slices.ContainsFunc(id.Addresses, netip.Addr.IsGlobalUnicast)
}

// unlisted returns the error for a list in which this node has no entry.
func (id Identity) unlisted(d *Decision) error {
	const remedy = "set Config.Name (--name) to one of"

	list, place := d.List, "the list"
	switch d.Source {
	case FromServer:
		place = "the list on the server of $PEERS_SYNC_URL"
	case FromFile:
		place = d.File.Path + ", here and on a voter"
	}
	ifNew := "if this node is new, add it to " + place

	switch found, by := id.matches(list); {
	case len(found) > 1 && by == byOwnAddress && sharedAddress(list, found) != "":
		return fmt.Errorf("%w %d peers have %s: %s; %s; correct that entry in %s (only if these peers do share this machine, set Config.Name)",
			ErrNoMatchingPeer, len(found), by, describe(found), sharedAddress(list, found), place)
	case len(found) > 1:
		return fmt.Errorf("%w %d peers have %s; %s: %s", ErrNoMatchingPeer, len(found), by, remedy, describe(found))
	case !id.isNamed() && id.AddressesErr != nil:
		return fmt.Errorf("%w no peer has this host's name, and kith %w, or %s: %s",
			ErrNoMatchingPeer, id.AddressesErr, remedy, describe(list.Peers))
	case id.awaitsAddress():
		return fmt.Errorf("%w no peer has this host's name or one of its addresses, and it has only loopback or link-local addresses; "+
			"start the node when the network is up (systemd: Wants= and After=network-online.target), or %s: %s",
			ErrNoMatchingPeer, remedy, describe(list.Peers))
	case !id.isNamed():
		return fmt.Errorf("%w no peer has this host's name or one of its addresses; %s; if it is listed, %s: %s",
			ErrNoMatchingPeer, ifNew, remedy, describe(list.Peers))
	}

	var wanted []string
	if id.Name != "" {
		wanted = append(wanted, fmt.Sprintf("named %q", id.Name))
	}
	if id.PID != 0 {
		wanted = append(wanted, fmt.Sprintf("with PID %d", id.PID))
	}
	return fmt.Errorf("%w no peer %s; the list has: %s; %s", ErrNoMatchingPeer, strings.Join(wanted, " and "), describe(list.Peers), ifNew)
}

// sharedAddress returns the likely reason why another machine's entry also matches this machine. It
// returns "" if the entries in found look like nodes that share the machine.
func sharedAddress(list *peers.Peers, found []*peers.Peer) string {
	notLoopback := func(p *peers.Peer) bool { return !p.IsLoopback() }
	if i := slices.IndexFunc(found, (*peers.Peer).IsLoopback); i >= 0 && slices.ContainsFunc(list.Peers, notLoopback) {
		return fmt.Sprintf("the likely cause is the loopback address of %s, which other machines cannot reach", found[i].Name)
	}

	differs := func(p *peers.Peer) bool { return !p.IsLoopback() && !peerlist.HasHost(p, found[0].Host()) }
	if slices.ContainsFunc(found, differs) {
		return "the likely cause is an address that several machines have, such as that of docker0"
	}
	return ""
}

// chooseEntry sets d.Start and d.Self.
//
// If this node is missing from d.List but is in the cluster's last agreed list, it starts with the
// agreed list. The cluster may need its vote to agree on its removal, or d.List may be the list of
// another cluster.
func (f Facts) chooseEntry(d *Decision) error {
	var former Run
	if d.Key.Err == nil {
		former = f.formerRun(d.Key.Key)
	}

	if self := f.entry(d.List); self != nil {
		if own := f.formerEntry(d.List, former); own != nil {
			d.Start, d.Self = d.List, own.Clone()
			return nil
		}

		d.Start, d.Self = d.List, self.Clone()
		return nil
	}

	for _, list := range []*peers.Peers{d.List, former.Base.Agreed} {
		if list == nil {
			continue
		}
		self := f.entry(list)
		if self == nil && !f.isNamed() {
			self, _ = list.Get(former.Name)
		}
		if self == nil {
			continue
		}

		d.Start, d.Self = list, self.Clone()
		if list != d.List {
			d.warn("the peers list does not have this node: starting with its entry of the last run", "path", d.File.Path)
		}
		return nil
	}

	if self := f.namesake(d.List); self != nil {
		d.Start, d.Self = d.List, self.Clone()
		return nil
	}
	return f.unlisted(d)
}

// formerEntry returns the entry of the node's last run if a different entry matches only because it is
// on loopback, which every machine has. That happens when both entries have wrong addresses. Otherwise
// it returns nil.
func (f Facts) formerEntry(list *peers.Peers, former Run) *peers.Peer {
	found, by := f.matches(list)
	own, err := list.Get(former.Name)
	if err != nil || own.IsLoopback() || by != byOwnAddress || !found[0].IsLoopback() {
		return nil
	}
	return own
}

func byHost(list *peers.Peers, host string) (found []*peers.Peer) {
	for _, p := range list.Peers {
		if peerlist.HasHost(p, host) {
			found = append(found, p)
		}
	}
	return found
}

func byAddress(list *peers.Peers, addresses []netip.Addr) (found []*peers.Peer) {
	for _, p := range list.Peers {
		ip, err := netip.ParseAddr(p.IPAddr)
		if err == nil && (ip.IsLoopback() || slices.Contains(addresses, ip.Unmap())) {
			found = append(found, p)
		}
	}
	return found
}

func describe(list []*peers.Peer) string {
	const limit = 10
	var lines []string
	for _, p := range list[:min(len(list), limit)] {
		lines = append(lines, fmt.Sprintf("%s (pid %d, %s)", p.Name, p.PID, p.Host()))
	}
	if len(list) > limit {
		lines = append(lines, fmt.Sprintf("and %d more", len(list)-limit))
	}
	return strings.Join(lines, ", ")
}
