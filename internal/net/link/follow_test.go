package link_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/kithtest/memnet"
)

// A node with bravo's identity has called alpha from charlie's address.
func TestFollowFromIPAddress(t *testing.T) {
	kill := func(n *memnet.Network) { n.Host(bravoAddr).Kill() }
	powerOff := func(n *memnet.Network) { n.Host(bravoAddr).PowerOff() }
	delay := func(n *memnet.Network) {
		n.SetPath(alphaAddr, bravoAddr, memnet.Conditions{Delay: 200 * time.Millisecond})
	}

	for name, c := range map[string]struct {
		fault      func(*memnet.Network)
		follow     bool
		advertises netip.Addr
		reached    netip.Addr // zero for the refusal at the listed address
	}{
		"the listed address refuses":   {kill, true, charlieAddr, charlieAddr},
		"the listed address is silent": {powerOff, true, charlieAddr, charlieAddr},
		"a far holder beats a clone":   {delay, true, charlieAddr, bravoAddr},
		"only the source differs":      {kill, true, bravoAddr, netip.Addr{}},
		"crash detection":              {kill, false, charlieAddr, netip.Addr{}},
	} {
		t.Run(name, func(t *testing.T) {
			withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, _ *overheard) {
				c.fault(n)
				other := listenAs(t, n, charlieAddr, "bravo", ownCluster, 2)
				other.Advertise(netip.AddrPortFrom(c.advertises, 8000))
				if _, _, err := other.Dial(t.Context(), link.Call{Addr: alpha.Addr().String(), Purpose: link.Probe}); err != nil {
					t.Fatal(err)
				}

				call := toBravo
				call.Addr, call.Follow = bravoAddr.String()+":8000", c.follow
				_, id, err := alpha.Dial(t.Context(), call)
				if id.Addr.Addr() != c.reached || link.Refused(err) == c.reached.IsValid() {
					t.Errorf("reached %v, want %v: %v", id.Addr, c.reached, err)
				}
			})
		})
	}
}

// The list is wrong about the IP address or the port of a member that has answered before.
func TestFollowToLastAnswer(t *testing.T) {
	for _, listed := range []string{charlieAddr.String() + ":8000", bravoAddr.String() + ":8100"} {
		withKnownBravo(t, func(t *testing.T, _ *memnet.Network, alpha, _ *overheard) {
			call := toBravo
			call.Addr = listed
			if _, _, err := alpha.Dial(t.Context(), call); err == nil {
				t.Errorf("%s: the call of crash detection has gone elsewhere", listed)
			}

			call.Follow = true
			if _, _, err := alpha.Dial(t.Context(), call); err != nil {
				t.Errorf("%s: %v", listed, err)
			}
		})
	}
}

func TestVisit(t *testing.T) {
	withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, bravo *overheard) {
		visit := func(messagePort uint16) bool { return alpha.Visit(t.Context(), "bravo", "bravo:8000", messagePort) }
		if visit(7000) {
			t.Error("a visit succeeds although the message port is closed")
		}

		messages, err := n.Host(bravoAddr).Listen(t.Context(), ":7000")
		if err != nil {
			t.Fatal(err)
		}
		defer messages.Close()
		if !visit(7000) {
			t.Fatal("the visit fails")
		}
		if h := bravo.heard(); h.Host != "bravo" || h.At != bravo.Addr() || h.MessagePort != 7000 {
			t.Errorf("the hello is %+v", h)
		}

		// A visit takes no detour, and recruits no empty node.
		empty := listenAs(t, n, charlieAddr, "bravo", "", 0)
		n.SetName("bravo", charlieAddr)
		if visit(0) || empty.heard().ClusterID != "" {
			t.Errorf("the empty node has heard %+v", empty.heard())
		}
	})
}

// heard returns the latest hello.
func (o *overheard) heard() link.Hello {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.hellos[len(o.hellos)-1]
}

// bravo is down, and listed where it has never answered. Its clone advertises that address.
func TestNewEntryLeadsToNoClone(t *testing.T) {
	withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, _ *overheard) {
		n.Host(bravoAddr).Kill()
		listed := netip.MustParseAddrPort("10.0.0.99:8000")
		clone := listenAs(t, n, charlieAddr, "bravo", ownCluster, 2)
		clone.Advertise(listed)
		if _, _, err := clone.Dial(t.Context(), link.Call{Addr: alpha.Addr().String(), Purpose: link.Probe}); err != nil {
			t.Fatal(err)
		}

		call := toBravo
		call.Addr, call.Follow = listed.String(), true
		if _, _, err := alpha.Dial(t.Context(), call); err == nil {
			t.Error("the call has reached the clone")
		}
	})
}
