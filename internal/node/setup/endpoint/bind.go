package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// ParseBind parses kith.Config.Bind. It returns the zero Addr if the text means all addresses.
func ParseBind(text string) (netip.Addr, error) {
	ip, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	switch ip = ip.Unmap(); {
	case text == "" || ip.IsUnspecified():
		return netip.Addr{}, nil
	case err != nil || ip.IsMulticast() || ip.Zone() != "":
		return netip.Addr{}, fmt.Errorf("%.80q is not usable: give one IP address of this machine, without a port or zone", text)
	}
	return ip, nil
}

// JoinHost returns the host for the entry of a node that joins, "" if no setting determines it. A
// bound node may connect from another address than the one on which it listens.
func (c *Config) JoinHost() string { return cmp.Or(c.Advertise, hostOf(c.Bind)) }

// CheckBind returns an error if the machine cannot listen on c.Bind. A node must know that before
// it asks to be listed there.
func (c *Config) CheckBind(ctx context.Context) error {
	if !c.Bind.IsValid() {
		return nil
	}

	socket, err := c.Network.ListenPacket(ctx, netip.AddrPortFrom(c.Bind, 0).String())
	if err != nil {
		return fmt.Errorf("kith: cannot listen on Config.Bind (--bind): %w; give an IP address of this machine", err)
	}
	return socket.Close()
}

// IsControlPortFree reports whether the control port that belongs to a message port is free on this
// machine. It listens on that port for a moment.
func (c *Config) IsControlPortFree(ctx context.Context, port uint16) bool {
	socket, err := c.Network.ListenPacket(ctx, net.JoinHostPort(hostOf(c.Bind), strconv.Itoa(int(port)+ControlOffset)))
	return err == nil && socket.Close() == nil
}

// checkDialled returns an error if other nodes would dial an address of this machine on which the node
// does not listen. An address that the machine lacks is accepted, because NAT may forward it to the
// node.
func (e *Endpoint) checkDialled(machine []netip.Addr) error {
	if bind := e.cfg.Bind; bind.IsValid() && bind != e.Advertise && (e.Advertise.IsLoopback() || slices.Contains(machine, e.Advertise)) {
		return fmt.Errorf("kith: Config.Bind (--bind) is %s, and other nodes dial %s at %s, another address of this machine: "+
			"change one of them", bind, e.Self.Name, e.Advertise)
	}
	return nil
}

// hostOf returns the text of an address, "" for the zero one.
func hostOf(ip netip.Addr) string {
	if !ip.IsValid() {
		return ""
	}
	return ip.String()
}
