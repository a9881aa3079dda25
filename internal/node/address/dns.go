package address

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// A DNS outage can go unnoticed, because open connections need no DNS and new ones fall back on
// remembered addresses. So a node looks up the host names in its list in turn, and retries a lookup
// that fails.
const (
	// lookupPause is the time between two lookups. In a large cluster the pause is longer, so that all
	// nodes together make at most lookupsPerSecond.
	lookupPause      = 4 * time.Second
	lookupsPerSecond = 10
	// lookupTimeout is the same as in the message engines.
	lookupTimeout = 2 * time.Second
	// lookupRetry is the pause after a failure. dnsPatience is how long lookups must fail before the
	// node reports a problem.
	lookupRetry = time.Second
	dnsPatience = 5 * time.Second
	// unknownPatience replaces dnsPatience for a name that DNS does not have. A name may vanish with
	// its machine, and gossip takes a while to notice that the machine is gone.
	unknownPatience = 10 * time.Second
)

// DNSHealth is the result of a node's lookups. The zero value is healthy. It is safe for concurrent
// use.
type DNSHealth struct{ problem atomic.Pointer[string] }

// Problems describes the failure while lookups fail. Otherwise it returns nil.
func (h *DNSHealth) Problems() []string {
	if problem := h.problem.Load(); problem != nil {
		return []string{*problem}
	}
	return nil
}

// watchDNS keeps k.DNS up to date, until ctx ends.
func (k Keeper) watchDNS(ctx context.Context) {
	for turn := rand.IntN(1 << 16); ; turn++ {
		pause := max(lookupPause, time.Duration(len(k.Gossip.Members()))*time.Second/lookupsPerSecond)
		if !wakeup.Sleep(ctx, pause) {
			return
		}

		if named := k.namedPeers(); len(named) > 0 {
			k.awaitLookup(ctx, named[turn%len(named)])
		}
	}
}

// namedPeers returns the other peers that have a host name.
func (k Keeper) namedPeers() []*peers.Peer {
	return slices.DeleteFunc(k.List.Get().Peers, func(p *peers.Peer) bool {
		return !hasHostName(p) || p.Name == k.Endpoint.Self.Name
	})
}

// awaitLookup looks up the host of a peer until the lookup succeeds, the host is no longer listed, or
// ctx ends. Meanwhile it reports the failure.
func (k Keeper) awaitLookup(ctx context.Context, p *peers.Peer) {
	listed := func(other *peers.Peer) bool { return other.Host() == p.Host() }
	for began := time.Now(); slices.ContainsFunc(k.namedPeers(), listed); {
		looking, cancel := late.From(ctx).WithTimeout(ctx, lookupTimeout, late.RoundTrip)
		_, err := k.Network.Resolve(looking, p.Host())
		cancel()

		m, _ := k.Gossip.Member(p.Name)
		problem, patience := describeLookup(p, err, m.Status == membership.StatusAlive)
		if ctx.Err() != nil {
			return
		}
		if problem == "" {
			break
		}

		if time.Since(began) >= patience && k.DNS.problem.Swap(&problem) == nil {
			k.Log.Warn("DNS fails", "host", p.Host(), "error", err)
		}
		if !wakeup.Sleep(ctx, lookupRetry) {
			return
		}
	}

	if k.DNS.problem.Swap(nil) != nil {
		k.Log.Info("DNS works again")
	}
}

// describeLookup returns the problem that the result of a lookup shows, "" if none, and how long the
// problem must last to be reported. An unknown name is no problem if the peer is not alive.
func describeLookup(p *peers.Peer, err error, alive bool) (problem string, patience time.Duration) {
	const effect = "; only peers whose address is known can be reached: "

	failure, _ := errors.AsType[*net.DNSError](err)
	switch unknown := failure != nil && failure.IsNotFound; {
	case err == nil, unknown && !alive:
		return "", 0
	case unknown:
		return fmt.Sprintf("DNS does not have the host %s, although %s runs%scorrect DNS or the peers list",
			p.Host(), p.Name, effect), unknownPatience
	case errors.Is(err, context.DeadlineExceeded) || failure != nil && failure.IsTimeout:
		return fmt.Sprintf("DNS does not answer the lookup of %s within %v; new connections are delayed or fail: "+
			"check this machine's name servers", p.Host(), lookupTimeout), dnsPatience
	}
	return fmt.Sprintf("DNS fails: %v%scheck this machine's name servers", err, effect), dnsPatience
}
