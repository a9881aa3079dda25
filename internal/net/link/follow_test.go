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
				other.Advertise(c.advertises)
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
