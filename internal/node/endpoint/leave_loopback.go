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

// mustLeaveLoopback reports whether a node whose entry is on loopback must listen on all addresses,
// so that it can fall back to its former address. The node must have a key, and a peer must have
// run on another machine.
//
// The whole cluster may instead have moved to this machine. A listener on all addresses would then
// block the same port at the other loopback addresses. So if another peer is listed on loopback
// with one of this node's ports, some peer must still be running on another machine.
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
