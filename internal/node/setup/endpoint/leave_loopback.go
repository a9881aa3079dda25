package endpoint

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/peers"
)

// knockTimeout limits anyListens.
const knockTimeout = time.Second

// mustLeaveLoopback reports whether a node whose entry is on loopback must listen on all addresses,
// so that it can keep its former one. The node must have a key, and a listed peer must have run on
// another machine. If that peer is listed on loopback too, the whole cluster may have moved to this
// machine, so the peer must still listen where it was.
func (e *Endpoint) mustLeaveLoopback(ctx context.Context, list *peers.Peers) bool {
	if !e.IsStated() || e.Key.IsZero() || e.StatesHost() || !e.hasFormerIP() {
		return false
	}

	var doubtful []netip.AddrPort
	for _, p := range list.Peers {
		switch addr := e.Answered(p.Name); {
		case !addr.IsValid() || e.IsOwn(addr.Addr()):
		case p.IsLoopback():
			doubtful = append(doubtful, addr)
		default:
			return true
		}
	}
	return e.anyListens(ctx, doubtful)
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
