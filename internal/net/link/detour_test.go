package link_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/kithtest/memnet"
)

var ownCluster, otherCluster = strings.Repeat("a", 32), strings.Repeat("b", 32)

// overheard is a node that records the hellos that it receives.
type overheard struct {
	*link.Link
	mu     sync.Mutex
	hellos []link.Hello
}

func listenAs(t *testing.T, n *memnet.Network, addr netip.Addr, name, clusterID string, raftID uint64) *overheard {
	t.Helper()
	o := new(overheard)
	l, err := link.Listen(t.Context(), link.Config{
		Network: n.Host(addr), Bind: ":8000", Advertise: addr, Cluster: "test", Name: name,
		Heard: func(h link.Hello) {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.hellos = append(o.hellos, h)
		},
		OnStream: func(c net.Conn, _ link.Hello) { io.Copy(c, c); c.Close() },
		OnPacket: func([]byte, netip.AddrPort, time.Time) {},
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { l.Close() })
	l.Bind(clusterID, raftID)
	o.Link = l
	return o
}

var toBravo = link.Call{Name: "bravo", Addr: "bravo:8000", Purpose: link.Raft, RaftID: 2}

// withKnownBravo runs fn after alpha has reached bravo by its name.
func withKnownBravo(t *testing.T, fn func(t *testing.T, n *memnet.Network, alpha, bravo *overheard)) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1)
		t.Cleanup(func() { n.Close() })
		n.SetName("bravo", bravoAddr)

		alpha, bravo := listenAs(t, n, alphaAddr, "alpha", ownCluster, 1), listenAs(t, n, bravoAddr, "bravo", ownCluster, 2)
		if _, _, err := alpha.Dial(t.Context(), toBravo); err != nil {
			t.Fatal(err)
		}
		fn(t, n, alpha, bravo)
	})
}

func TestDetourReachesMember(t *testing.T) {
	for name, c := range map[string]struct {
		dns   memnet.DNS
		moves bool // and then connects
		old   func(*memnet.Host)
		takes time.Duration
	}{
		"silent":                {dns: memnet.DNS{Silent: true}, takes: 250 * time.Millisecond},
		"failing":               {dns: memnet.DNS{Failing: true}},
		"unknown":               {dns: memnet.DNS{Names: map[string][]netip.Addr{}}},
		"silent after a move":   {dns: memnet.DNS{Silent: true}, moves: true, old: (*memnet.Host).PowerOff, takes: 250 * time.Millisecond},
		"stale, and no answer":  {moves: true, old: (*memnet.Host).PowerOff, takes: 250 * time.Millisecond},
		"stale, and is refused": {moves: true, old: (*memnet.Host).Kill},
	} {
		t.Run(name, func(t *testing.T) {
			withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, _ *overheard) {
				at := bravoAddr
				if c.moves {
					c.old(n.Host(bravoAddr))
					at = charlieAddr
					moved := listenAs(t, n, at, "bravo", ownCluster, 2)
					if _, _, err := moved.Dial(t.Context(), link.Call{Name: "alpha", Addr: "10.0.0.1:8000", Purpose: link.Probe}); err != nil {
						t.Fatal(err)
					}
				}
				n.Host(alphaAddr).SetDNS(c.dns)

				if ips, err := alpha.Resolve(t.Context(), "bravo", []string{"bravo"}); len(ips) == 0 || ips[0] != at {
					t.Errorf("Resolve: %v, %v; want %v first", ips, err, at)
				}

				began := time.Now()
				conn, _, err := alpha.Dial(t.Context(), toBravo)
				if err != nil || conn.RemoteAddr().String() != at.String()+":8000" || time.Since(began) != c.takes {
					t.Errorf("Dial after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}

func TestDetourTakesNewsDuringDial(t *testing.T) {
	withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, _ *overheard) {
		n.Host(bravoAddr).PowerOff()
		moved := listenAs(t, n, charlieAddr, "bravo", ownCluster, 2)
		time.AfterFunc(1100*time.Millisecond, func() { alpha.Addresses().Add("bravo", moved.Addr()) })

		began := time.Now()
		if _, _, err := alpha.Dial(t.Context(), toBravo); err != nil || time.Since(began) != 1250*time.Millisecond {
			t.Errorf("Dial after %v: %v", time.Since(began), err)
		}
	})
}

// Whatever happens at a remembered address, the caller learns only that DNS has failed, and the
// node there learns nothing.
func TestDetourIsNoEvidence(t *testing.T) {
	for name, successor := range map[string]*link.Identity{
		"refused":         nil,
		"empty node":      {Name: "bravo"},
		"another cluster": {Name: "bravo", ClusterID: otherCluster, RaftID: 2},
		"another member":  {Name: "charlie", ClusterID: ownCluster, RaftID: 3},
	} {
		t.Run(name, func(t *testing.T) {
			withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, bravo *overheard) {
				bravo.Close()
				stranger := new(overheard)
				if successor != nil {
					stranger = listenAs(t, n, bravoAddr, successor.Name, successor.ClusterID, successor.RaftID)
				}

				for _, dns := range []memnet.DNS{{Silent: true}, {Failing: true}} {
					n.Host(alphaAddr).SetDNS(dns)
					_, _, err := alpha.Dial(t.Context(), toBravo)
					if _, ok := errors.AsType[*net.DNSError](err); !ok || link.Refused(err) {
						t.Errorf("with %+v: %v", dns, err)
					}
				}

				stranger.mu.Lock()
				defer stranger.mu.Unlock()
				reveals := func(h link.Hello) bool { return h.Name == "alpha" || h.ClusterID != "" || h.To != "" }
				if slices.ContainsFunc(stranger.hellos, reveals) || successor != nil && len(stranger.hellos) == 0 {
					t.Errorf("the stranger has heard %+v", stranger.hellos)
				}
			})
		})
	}
}

// With a working DNS, a crashed member costs one dial, and its refusal arrives at once.
func TestNoDetourWhenNameAgrees(t *testing.T) {
	withKnownBravo(t, func(t *testing.T, n *memnet.Network, alpha, bravo *overheard) {
		bravo.Close()
		began, before := time.Now(), n.Stats().Dials
		_, _, err := alpha.Dial(t.Context(), toBravo)
		if dials := n.Stats().Dials - before; !link.Refused(err) || dials != 1 || time.Since(began) != 0 {
			t.Errorf("%d dials in %v: %v", dials, time.Since(began), err)
		}
	})
}
