package peerlist

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// JoinRequest is what a node without a peers list asks a member: to add the node to the agreed list.
type JoinRequest struct {
	PID  uint32 `json:"pid,omitempty"`  // 0 means the next free one
	Port uint16 `json:"port,omitempty"` // of messages; 0 means that of the member, or the next free one at the same address
	// ControlPort is that of a new entry with Port; 0 means the default.
	ControlPort uint16 `json:"control_port,omitempty"`
	// Addresses are those of the node's machine.
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// JoinReply is the answer: the agreed list with the node, or the reason why it was not added.
type JoinReply struct {
	Peers *peers.Peers `json:"peers,omitempty"`
	Error string       `json:"error,omitempty"`
	Later bool         `json:"later,omitempty"` // the reason will probably pass
}

// Join returns the list with the node called name, which has connected to the member via from the address from. It returns list itself if that
// has the node already, with a present address.
func (r JoinRequest) Join(list *peers.Peers, via *peers.Peer, name string, from netip.Addr) (*peers.Peers, error) {
	joined := list.Clone()
	if _, err := list.Get(name); err == nil {
		update := func(p *peers.Peer) { r.update(p, via, from) }
		if err := joined.Update(name, update); err != nil {
			return nil, err
		}
		if list.Diff(joined).Empty() {
			return list, nil
		}
		return joined, nil
	}
	p := &peers.Peer{Name: name, PID: r.PID, Port: r.Port, ControlPort: r.ControlPort}
	if p.PID == 0 {
		for _, other := range list.Peers {
			p.PID = max(p.PID, other.PID+1)
		}
	}
	setHost(p, via, from)
	if p.Port == 0 {
		p.Port, p.ControlPort = via.Port, via.ControlPort
		for slices.ContainsFunc(list.Peers, func(other *peers.Peer) bool { return overlap(p, other) }) {
			if p.Port++; p.ControlPort > 0 {
				p.ControlPort++
			}
		}
	}
	if err := joined.Add(p); err != nil {
		return nil, err
	}
	return joined, joined.Validate()
}

// update changes the entry of a node that has returned, if its machine has another address now. Host names stay.
func (r JoinRequest) update(p, via *peers.Peer, from netip.Addr) {
	if r.PID != 0 {
		p.PID = r.PID
	}
	if r.Port != 0 && r.Port != p.Port {
		p.Port, p.ControlPort = r.Port, 0
	}
	if ip, err := netip.ParseAddr(p.IPAddr); err == nil && !slices.Contains(r.Addresses, ip.Unmap()) {
		setHost(p, via, from)
	}
}

// setHost gives p the address from which it has connected. Over loopback that is the member's own one: both are on one machine.
func setHost(p, via *peers.Peer, from netip.Addr) {
	p.IPAddr = from.Unmap().WithZone("").String()
	if from.IsLoopback() {
		p.IPAddr, p.Domain, p.Hostname = via.IPAddr, via.Domain, via.Hostname
	}
}

// overlap reports whether two peers have the same address and a port in common.
func overlap(p, q *peers.Peer) bool {
	ports := []uint16{q.Port, q.Control()}
	return p.Host() == q.Host() && (slices.Contains(ports, p.Port) || slices.Contains(ports, p.Control()))
}

// Reject returns a reply with a reason. later means that it will probably pass.
func Reject(later bool, format string, args ...any) JoinReply {
	return JoinReply{Error: fmt.Sprintf(format, args...), Later: later}
}
