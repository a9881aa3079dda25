package endpoint

import (
	"net/netip"
	"testing"
)

func TestWeighAddresses(t *testing.T) {
	named, own := netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("10.0.0.1")
	atName, atOwn := addressChoice{current: named}, addressChoice{current: own, stale: named}

	for name, c := range map[string]struct {
		before     addressChoice
		named, own Reach
		want       netip.Addr
	}{
		"behind NAT":                         {atName, Reachable, Reachable, named},
		"behind NAT, with a closed port":     {atName, Unreachable, Unreachable, named},
		"no member answers":                  {atName, ReachUnknown, Reachable, named},
		"the name leads to the predecessor":  {atName, Unreachable, Reachable, own},
		"it stays stale without members":     {atOwn, ReachUnknown, ReachUnknown, own},
		"the former address is forwarded":    {atOwn, Reachable, Reachable, named},
		"the name resolves only after start": {addressChoice{current: own}, ReachUnknown, ReachUnknown, named},
		"a confirmed address is not doubted": {addressChoice{current: named, confirmed: named}, Unreachable, Reachable, named},
	} {
		choice := c.before
		choice.weigh(named, own, func(ip netip.Addr) Reach { return map[netip.Addr]Reach{named: c.named, own: c.own}[ip] })
		if choice.current != c.want {
			t.Errorf("%s: it advertises %v, want %v", name, choice.current, c.want)
		}
	}
}

func TestClosestAddress(t *testing.T) {
	var machine []netip.Addr
	for _, text := range []string{"127.0.0.1", "172.17.0.1", "10.244.3.9", "10.1.0.2", "fe80::1"} {
		machine = append(machine, netip.MustParseAddr(text))
	}

	for like, want := range map[string]string{"10.244.7.7": "10.244.3.9", "10.1.0.9": "10.1.0.2", "fd00::1": "invalid IP"} {
		if got := closestAddress(machine, netip.MustParseAddr(like), netip.Addr{}); got.String() != want {
			t.Errorf("like %s: %v, want %s", like, got, want)
		}
	}
}
