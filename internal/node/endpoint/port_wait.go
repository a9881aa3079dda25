package endpoint

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/internal/net/link"
)

const (
	// seedPatience is how long a seed waits for its port if the other seeds can do without it.
	seedPatience = 45 * time.Second
	// spareSeeds is how many members the seeds must lead to without a node that takes another port.
	spareSeeds = 2
	// startReserve is the time before the deadline of a start that is not spent on the wait. It covers
	// the pause between two attempts, and a join.
	startReserve = 2 * joinTimeout
)

// portWait decides how long a new node waits for the port of the seeds, which the entry of a stopped
// node has. A roll-out may remove that entry only when the new node is ready, so the node takes the
// next port if the seeds can do without it, or if its start would fail otherwise. It is safe for
// concurrent use.
type portWait struct {
	cfg      *Config
	contacts []string
	began    time.Time

	mu      sync.Mutex      // guards the fields below
	members map[string]bool // that have answered since the node may give up
	over    bool
}

func newPortWait(cfg *Config, contacts []string) *portWait {
	return &portWait{cfg: cfg, contacts: contacts, began: time.Now(), members: make(map[string]bool)}
}

func (w *portWait) isOver() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.over
}

// note takes an attempt at addr that has found the port occupied. It waits for DNS.
func (w *portWait) note(ctx context.Context, addr string, a attempt) {
	if needed, mayEnd := w.membersNeeded(ctx, addr, a); mayEnd && w.count(a.answer.member.Name, needed) {
		w.cfg.Log.Warn("taking the next free port, to which the seeds do not lead; "+
			"to choose the port, set Config.JoinPort (kith agent --port)", "reason", a.err)
	}
}

// membersNeeded returns how many members must have answered to end the wait, and false if it is too early.
func (w *portWait) membersNeeded(ctx context.Context, addr string, a attempt) (int, bool) {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < startReserve {
		return 1, true
	}

	asked := connlimit.Host(addr)
	seeds := w.resolve(ctx, w.contacts...)
	own := append(w.resolve(ctx, a.occupied), w.cfg.Host.Addresses...)
	isOwn := func(ip netip.Addr) bool { return ip.IsLoopback() || slices.Contains(own, ip) }
	isOther := func(ip netip.Addr) bool { return ip != asked && ip.Is4() == asked.Is4() }
	balanced := asked != a.answer.member.Addr.Addr() // a load balancer may lead to any node

	switch {
	case balanced || slices.ContainsFunc(seeds, isOwn):
		return spareSeeds, time.Since(w.began) >= seedPatience
	case slices.ContainsFunc(seeds, isOther):
		return spareSeeds, true
	}
	return 1, true // the only seed has answered
}

// count adds a member that has answered, and reports whether that ends the wait.
func (w *portWait) count(member string, needed int) (ends bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.members[member] = true
	ends = !w.over && len(w.members) >= needed
	w.over = w.over || ends
	return ends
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
