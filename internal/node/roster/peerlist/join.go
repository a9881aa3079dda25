package peerlist

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/peers"
)

// JoinHops is the number of hops that a member needs for a JoinRequest: it dials back, reads the list
// and writes it.
const JoinHops = late.Handshake + 2*late.Commit

// JoinRequest asks a member to add a node that has no peers list to the agreed list.
type JoinRequest struct {
	PID  uint32 `json:"pid,omitempty"`  // 0 means the next free one
	Port uint16 `json:"port,omitempty"` // for messages; 0 means the member's port, or the next free one at the same address
	// ControlPort is the control port for a new entry, if Port is set; 0 means the default.
	ControlPort uint16 `json:"control_port,omitempty"`
	// KeepPort asks for the member's port even if the entry of a stopped node has it, except on
	// loopback.
	KeepPort bool `json:"keep_port,omitempty"`
	// Zone is the zone for a new entry.
	Zone string `json:"zone,omitempty"`
	// Addresses are the IP addresses of the node's machine.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Advertise is the IP address or host name for the entry; "" means the address from which the
	// node connects.
	Advertise string `json:"advertise,omitempty"`
	// Rename is the new name of a node that makes the request under its former name.
	Rename string `json:"rename,omitempty"`
	// IfListed updates the node's entry, and adds none if it was removed.
	IfListed bool `json:"if_listed,omitempty"`
	// HasRun says that the node has the state of an earlier run, in which it was listed. A member
	// may ignore it.
	HasRun bool `json:"has_run,omitempty"`

	// Observer asks for the list and leaves it unchanged.
	Observer bool `json:"observer,omitempty"`
	// DialBack asks only whether the member reaches the control port of the node, which is already
	// running.
	DialBack bool `json:"dial_back,omitempty"`
	// Discover asks a node without a cluster for its discovery.Report.
	Discover bool `json:"discover,omitempty"`
}

// JoinReply answers a JoinRequest with the agreed list that includes the node, or with the reason why
// the node was not added.
type JoinReply struct {
	Peers *peers.Peers `json:"peers,omitempty"`
	Error string       `json:"error,omitempty"`
	Later bool         `json:"later,omitempty"` // the failure is probably temporary
	// Everywhere means that all members would give this reason.
	Everywhere bool `json:"everywhere,omitempty"`
	// Advice is for the log of a node that was added at the address of a stopped one.
	Advice string `json:"advice,omitempty"`
	// From is the address from which a DialBack has come.
	From netip.Addr `json:"from,omitzero"`
}

// CheckObserver returns an error if an observer cannot have this name. list may be nil.
func CheckObserver(list *peers.Peers, name string) error {
	if _, err := list.Get(name); err == nil {
		return fmt.Errorf("%s is in the peers list, and an observer must not be: give it another name or none "+
			"(Config.Name, --name), or start it without Config.Observer (--observer)", name)
	}
	return nil
}

// Join returns the list with an entry for the node called name. via is the entry of the member that was
// asked, and from is the node's source address. Join returns list itself if the node already has an
// up-to-date entry. Otherwise the two lists share the entries that do not change.
func (r JoinRequest) Join(list *peers.Peers, via *peers.Peer, name string, from netip.Addr) (*peers.Peers, error) {
	before, after := r.Change(list, via, name, from)
	if after == nil || before != nil && Same(&peers.Peers{Peers: []*peers.Peer{before}}, &peers.Peers{Peers: []*peers.Peer{after}}) {
		return list, nil
	}

	var err error
	joined := shallowCopy(list)
	switch {
	case before != nil:
		err = joined.Update(before.Name, func(entry *peers.Peer) { *entry = *after })
	case len(list.Peers) >= peers.MaxPeers:
		err = fmt.Errorf("the peers list has %d nodes, and the limit is %d: remove those that are gone (kith peers remove), "+
			"or start this one as an observer (Config.Observer, --observer)", len(list.Peers), peers.MaxPeers)
	default:
		err = joined.Add(after)
	}
	if err != nil {
		return nil, err
	}
	return joined, nil
}

// Change returns the node's current entry and the entry that it requests, which may collide with other
// entries. Each is nil if there is none. The arguments are the same as for Join.
func (r JoinRequest) Change(list *peers.Peers, via *peers.Peer, name string, from netip.Addr) (before, after *peers.Peer) {
	former := name
	if r.Rename != "" {
		name = r.Rename
	}

	// The new name is there already if the answer to an earlier request was lost.
	for _, known := range []string{name, former} {
		if before, err := list.Get(known); err == nil {
			after = r.rejoin(before, via, name, from)
			if r.ChoosesPort(before) {
				r.choosePort(list, after)
			}
			return before, after
		}
	}

	if r.IfListed {
		return nil, nil
	}
	return nil, r.entry(list, via, name, from)
}

// entry returns the entry of a new node.
func (r JoinRequest) entry(list *peers.Peers, via *peers.Peer, name string, from netip.Addr) *peers.Peer {
	p := &peers.Peer{Name: name, PID: r.PID, Port: r.Port, ControlPort: r.ControlPort, Zone: r.Zone}
	if p.PID == 0 {
		for _, other := range list.Peers {
			p.PID = max(p.PID, other.PID+1)
		}
	}

	r.setHost(p, via, from)
	if r.ChoosesPort(nil) {
		p.Port, p.ControlPort = via.Port, via.ControlPort
		r.choosePort(list, p)
	}
	return p
}

// ChoosesPort reports whether the member chooses the node's port: the node requests none, does not
// listen yet, and has no address in the list. before is the node's current entry, or nil.
func (r JoinRequest) ChoosesPort(before *peers.Peer) bool {
	return r.Port == 0 && !r.IfListed && (before == nil || HasVacated(before))
}

// choosePort raises the ports of p to the next ones that are free on its host, unless KeepPort applies.
func (r JoinRequest) choosePort(list *peers.Peers, p *peers.Peer) {
	if r.KeepPort && !p.IsLoopback() {
		return
	}

	taken := make(map[uint16]bool)
	for _, other := range list.Peers {
		if HasHost(other, p.Host()) {
			taken[other.Port], taken[other.Control()] = true, true
		}
	}

	for taken[p.Port] || taken[p.Control()] {
		if p.Port++; p.ControlPort > 0 {
			p.ControlPort++
		}
	}
}

// rejoin returns the entry of a node that has returned, perhaps with another name, PID, port or
// address. Host names stay, unless the node advertises another one.
func (r JoinRequest) rejoin(before, via *peers.Peer, name string, from netip.Addr) *peers.Peer {
	p := before.Clone()
	p.Name = name
	if r.PID != 0 {
		p.PID = r.PID
	}
	if r.Port != 0 && r.Port != p.Port {
		p.Port, p.ControlPort = r.Port, 0
	}
	if r.moves(p) {
		r.setHost(p, via, from)
	}
	return p
}

// moves reports whether the address of an existing entry is outdated.
func (r JoinRequest) moves(p *peers.Peer) bool {
	if r.Advertise != "" {
		return Contradicts(p, r.Advertise)
	}

	ip, err := netip.ParseAddr(p.IPAddr)
	return err == nil && !slices.Contains(r.Addresses, ip.Unmap())
}

// setHost gives p the address that the node advertises, or else the address from which it has
// connected. A node that has connected over loopback gets the member's address, because both run on one
// machine.
func (r JoinRequest) setHost(p, via *peers.Peer, from netip.Addr) {
	switch {
	case r.Advertise != "":
		SetHost(p, r.Advertise)
	case from.IsLoopback():
		p.IPAddr, p.Domain, p.Hostname = via.IPAddr, via.Domain, via.Hostname
	default:
		p.IPAddr = from.Unmap().WithZone("").String()
	}
}

// SetHost makes host, an IP address or a host name, the address at which p is dialled.
func SetHost(p *peers.Peer, host string) {
	if _, err := netip.ParseAddr(host); err == nil {
		p.IPAddr = host
	} else {
		p.IPAddr, p.Domain = "", host
	}
}

// HasHost reports whether p is dialled at host, in any spelling. Nothing is resolved.
func HasHost(p *peers.Peer, host string) bool { return canonical(p.Host()) == canonical(host) }

// Contradicts reports whether a node that advertises host needs another entry than p. An advertised IP
// address does not contradict a listed host name, because it may be the address behind that name.
func Contradicts(p *peers.Peer, host string) bool {
	_, notIP := netip.ParseAddr(host)
	_, listedByName := netip.ParseAddr(p.Host())
	return !HasHost(p, host) && (notIP != nil || listedByName == nil || p.IsLoopback())
}

func canonical(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().String()
	}

	if host = strings.ToLower(strings.TrimSuffix(host, ".")); host == "localhost" {
		return "127.0.0.1"
	}
	return host
}

// shallowCopy returns a list that can be edited with its methods while the original stays the same.
func shallowCopy(list *peers.Peers) *peers.Peers {
	c := *list
	c.Info, c.Peers = maps.Clone(list.Info), slices.Clone(list.Peers)
	return &c
}

// Reject returns a reply with a reason. later means that the failure is probably temporary.
func Reject(later bool, format string, args ...any) JoinReply {
	return JoinReply{Error: fmt.Sprintf(format, args...), Later: later}
}

// RejectEverywhere returns a reply with a reason that all members would give.
func RejectEverywhere(reason error) JoinReply {
	return JoinReply{Error: reason.Error(), Everywhere: true}
}
