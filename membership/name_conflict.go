package membership

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// verifyTimeout limits the probe of a name's holder. It is shorter than the timeout of the handshake
// during which the probe can run.
const verifyTimeout = 2 * time.Second

// Admit decides whether a node that dials this node may connect, and returns nil if so. If the name
// is known at another address, either the node moved or two nodes share a name; Admit then probes
// the known address, which can take two seconds. The errors are *NameTakenError, ErrNamePending and
// ErrLeaving.
func (g *Gossip) Admit(ctx context.Context, claim Greeting) error {
	if !g.started.Load() {
		return nil
	}
	if g.leaving.Load() {
		return ErrLeaving
	}
	if claim.Name == g.self.Name {
		if claim.Incarnation == g.self.Incarnation {
			return nil // this node itself
		}
		g.noteRival(claim) // the other node may have started first
		return g.refuse(claim, g.self.Incarnation, g.transport.Addr())
	}
	known, ok := g.members.get(claim.Name)
	if !ok || !known.isRunning() || known.Incarnation == claim.Incarnation {
		return nil
	}
	if known.Addr == claim.Addr {
		g.seeds.noteRestart(claim.Name, time.Now())
		return nil
	}
	// The known node may be dead.
	ctx, cancel := g.late.WithTimeout(ctx, g.probeTimeout(), late.Handshake)
	defer cancel()
	holder, err := g.transport.Probe(ctx, known.Name, known.Addr.String())
	switch {
	case err != nil:
		return ErrNamePending
	case holder.Incarnation == claim.Incarnation:
		return nil // one node with two addresses
	}
	return g.refuse(claim, holder.Incarnation, known.Addr)
}

// probeTimeout returns how long to wait for the known holder of a name. The timeout is short,
// because a node that has moved to another address cannot start until it has passed. It grows on
// slow networks.
func (g *Gossip) probeTimeout() time.Duration {
	var slowest time.Duration
	for _, m := range g.members.snapshot() {
		slowest = max(slowest, m.RTT)
	}
	return min(700*time.Millisecond+4*slowest, verifyTimeout)
}

func (g *Gossip) refuse(claim Greeting, holder Incarnation, addr netip.AddrPort) error {
	g.log.Warn("rejected a node whose name is in use", "name", claim.Name, "addr", claim.Addr, "holder", addr)
	return &NameTakenError{Name: claim.Name, Addr: claim.Addr, Holder: addr, HolderIncarnation: holder}
}

// noteRival passes another claim to this node's name to resolveConflicts. It does not block.
func (g *Gossip) noteRival(rival Greeting) {
	select {
	case g.rivals <- rival:
	default:
	}
}

// resolveConflicts probes other nodes with this node's name. A dead node does not answer. Two live
// nodes compare incarnations, and the node that started first stays.
func (g *Gossip) resolveConflicts() {
	const pause = 10 * time.Second // gossip repeats the claims
	for {
		select {
		case <-g.ctx.Done():
			return
		case rival := <-g.rivals:
			g.probeRival(rival)
		}
		if !wakeup.Sleep(g.ctx, pause) {
			return
		}
	}
}

func (g *Gossip) probeRival(rival Greeting) {
	ctx, cancel := g.late.WithTimeout(g.ctx, verifyTimeout, late.Handshake)
	defer cancel()
	holder, err := g.transport.Probe(ctx, rival.Name, rival.Addr.String())
	if taken, ok := errors.AsType[*NameTakenError](err); ok {
		g.resolveConflict(taken, false) // the rival itself refuses this node
		return
	}
	if err != nil || holder.Incarnation == g.self.Incarnation {
		return
	}
	g.resolveConflict(&NameTakenError{Name: g.self.Name, Holder: rival.Addr, HolderIncarnation: holder.Incarnation}, false)
}

// resolveConflict stops this node if the other node started first, or if this node is still
// starting.
func (g *Gossip) resolveConflict(taken *NameTakenError, starting bool) {
	taken.Addr = g.transport.Addr()
	if first := g.self.Incarnation < taken.HolderIncarnation || taken.HolderIncarnation == 0; first && !starting {
		g.log.Error("another live node uses this node's name; this one was first and stays",
			"name", taken.Name, "addr", taken.Addr, "other", taken.Holder)
		return
	}
	select {
	case g.fatal <- taken:
	default: // an error is already pending
	}
}
