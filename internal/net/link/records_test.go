package link_test

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/kithtest/memnet"
)

// A member that answers behind a load balancer is remembered at its own address, if it answers there.
func TestMemberBehindLoadBalancer(t *testing.T) {
	balancer := netip.AddrPortFrom(charlieAddr, 8000)
	own := netip.AddrPortFrom(bravoAddr, 8000)

	for name, c := range map[string]struct {
		probeAll, unreachable bool
		want                  netip.AddrPort
	}{
		"Survey":                {want: own},
		"ProbeAll":              {probeAll: true, want: own},
		"Survey, unreachable":   {unreachable: true, want: balancer},
		"ProbeAll, unreachable": {probeAll: true, unreachable: true, want: balancer},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := memnet.New(1)
				t.Cleanup(func() { n.Close() })

				alpha := listenAs(t, n, alphaAddr, "alpha", ownCluster, 1)
				listenAs(t, n, balancer.Addr(), "bravo", ownCluster, 2).Advertise(netip.AddrPortFrom(own.Addr(), 8000))
				listenAs(t, n, own.Addr(), "bravo", ownCluster, 2)
				if c.unreachable {
					n.Host(own.Addr()).PowerOff()
				}

				if c.probeAll {
					alpha.ProbeAll(t.Context(), []string{balancer.String()})
				} else {
					alpha.Survey(t.Context(), []string{balancer.String()})
				}
				if got := alpha.Addresses().Latest("bravo"); got != c.want {
					t.Errorf("bravo is remembered at %v, want %v", got, c.want)
				}
			})
		})
	}
}
