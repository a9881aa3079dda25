package endpoint

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/peers"
)

// knockTimeout limits anyListens.
const knockTimeout = time.Second

// mustLeaveLoopback reports whether a node whose entry is on loopback listens on all addresses, so that
// it can fall back. That takes a key, and a peer that has run on another machine.
//
// The cluster may also have moved to this machine, where such a listener would block the same port at
// other loopback addresses. So if the list has those, a peer must still run on another machine.
func (e *Endpoint) mustLeaveLoopback(ctx context.Context, list *peers.Peers) bool {
	if !e.listedIP().IsLoopback() || e.Key.IsZero() || e.cfg.JoinHost() != "" || !e.hasFormer(e.cfg.Host.Addresses) {
		return false
	}

	remote := slices.DeleteFunc(slices.Collect(maps.Values(e.entry.answered)), func(addr netip.AddrPort) bool {
		return e.IsOwn(addr.Addr())
	})
	if slices.ContainsFunc(list.Peers, e.sharesLoopbackPort) {
		return e.anyListens(ctx, remote)
	}
	return len(remote) > 0
}

// sharesLoopbackPort reports whether p is another peer on loopback that has a port of this node.
func (e *Endpoint) sharesLoopbackPort(p *peers.Peer) bool {
	own := []uint16{e.Self.Port, e.Self.Control()}
	return p.Name != e.Self.Name && p.IsLoopback() && (slices.Contains(own, p.Port) || slices.Contains(own, p.Control()))
}

// anyListens reports whether one of the addresses accepts a connection.
func (e *Endpoint) anyListens(ctx context.Context, addrs []netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(ctx, knockTimeout)
	defer cancel()

	var listens atomic.Bool
	var dialing sync.WaitGroup
	for _, addr := range addrs {
		dialing.Go(func() {
			if conn, err := e.cfg.Network.Dial(ctx, addr.String()); err == nil {
				conn.Close()
				listens.Store(true)
				cancel()
			}
		})
	}

	dialing.Wait()
	return listens.Load()
}
