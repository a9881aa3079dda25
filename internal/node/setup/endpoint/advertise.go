package endpoint

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// ControlOffset is the distance from the message port to the control port of a node that joins.
const ControlOffset = 1000

// ParseAdvertise splits kith.Config.Advertise into the host and the message port, which is 0 if the
// text has no control port.
func ParseAdvertise(text string) (host string, messagePort uint16, err error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	} else {
		control, err := strconv.ParseUint(port, 10, 16)
		if err != nil || control <= ControlOffset {
			return "", 0, fmt.Errorf("the control port %.20q is not a number between %d and 65535", port, ControlOffset+1)
		}
		messagePort = uint16(control - ControlOffset)
	}

	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	entry := &peers.Peer{PID: 1, Name: "node", Port: 1}
	peerlist.SetHost(entry, host)

	err = (&peers.Peers{Peers: []*peers.Peer{entry}}).Validate()
	if invalid, ok := errors.AsType[*peers.InvalidError](err); ok {
		return "", 0, fmt.Errorf("%s: give the IP address or host name at which other nodes reach this one", invalid.Faults[0].Problem)
	}
	return host, messagePort, err
}

// advertised returns the IP address in c.Advertise, the zero one if there is none or a host name.
func (c *Config) advertised() netip.Addr {
	ip, _ := netip.ParseAddr(c.Advertise)
	return ip
}

// applyAdvertise reconciles this node's entry with the configured address. If members have called the
// node with that setting before, the entry is what has changed. The node then starts as it did.
func (e *Endpoint) applyAdvertise(list *peers.Peers) error {
	switch c := &e.cfg; {
	case !e.contradicts(e.Self):
		return nil
	case c.OwnsEntry:
		e.FormerHost = e.Self.Host()
	case c.Advertise != c.Last.Advertise || len(list.Peers) == 1:
		return fmt.Errorf("kith: Config.Advertise (--advertise) is %s, and the peers list has %s at %s: change one of them",
			c.Advertise, e.Self.Name, e.Self.Host())
	}

	peerlist.SetHost(e.Self, e.cfg.Advertise)
	return nil
}
