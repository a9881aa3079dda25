package endpoint

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/internal/net/link"
)

const (
	// seedPatience is how long a seed waits for its port.
	seedPatience = 45 * time.Second
	// startReserve is the time before the deadline of a start that is not spent on the wait. It covers
	// the pause between two attempts, and a join.
	startReserve = 2 * joinTimeout
)

// portWait lets a new seed wait for the port of the seeds, which the entry of a stopped node has. The
// wait always ends, because a roll-out may remove that entry only when the new node is ready. It is
// safe for concurrent use.
type portWait struct {
	cfg      *Config
	contacts []string
	began    time.Time
	over     atomic.Bool
}

func newPortWait(cfg *Config, contacts []string) *portWait {
	return &portWait{cfg: cfg, contacts: contacts, began: time.Now()}
}

func (w *portWait) isOver() bool { return w.over.Load() }

// note takes an attempt at addr that has found the port occupied. It waits for DNS.
func (w *portWait) note(ctx context.Context, addr string, a attempt) {
	if w.hasTime(ctx) && w.isSeed(ctx, addr, a) {
		return
	}
	if !w.over.Swap(true) {
		w.cfg.Log.Warn("taking the next free port, to which the seeds do not lead; "+
			"to choose the port, set Config.JoinPort (kith agent --port)", "reason", a.err)
	}
}

func (w *portWait) hasTime(ctx context.Context) bool {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < startReserve {
		return false
	}
	return time.Since(w.began) < seedPatience
}

// isSeed reports whether the contacts may lead other nodes to this one.
func (w *portWait) isSeed(ctx context.Context, addr string, a attempt) bool {
	if connlimit.Host(addr) != a.answer.member.Addr.Addr() {
		return true // a load balancer may lead to any node
	}

	own := append(w.resolve(ctx, a.occupied), w.cfg.Host.Addresses...)
	return slices.ContainsFunc(w.resolve(ctx, w.contacts...), func(ip netip.Addr) bool {
		return ip.IsLoopback() || slices.Contains(own, ip)
	})
}

// resolve returns the IP addresses of each HOST:PORT that has some.
func (w *portWait) resolve(ctx context.Context, addrs ...string) (ips []netip.Addr) {
	for _, addr := range addrs {
		records, _ := link.Records(ctx, w.cfg.Network, addr)
		for _, record := range records {
			ips = append(ips, connlimit.Host(record))
		}
	}
	return ips
}
