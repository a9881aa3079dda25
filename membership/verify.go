package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/sockerr"
)

// deathQueue is how many members wait to be declared failed.
const deathQueue = 256

// Crashed declares one incarnation of a member failed, because its process has ended. It does not
// block, and never affects another incarnation. If the member runs after all, it refutes the report.
func (g *Gossip) Crashed(name string, incarnation Incarnation) {
	select {
	case g.deaths <- Member{Name: name, Incarnation: incarnation}:
	default: // probes find the member
	}
}

// Verify dials a member that is probably dead, and declares it failed unless it answers within two
// seconds, or longer while nodes are busy (see [Timing]). The member can refute the failure, like any
// other report of its death. Verify does nothing if m has ended or restarted meanwhile. If ctx ends
// first, it returns the context's cause. Before Start and after Close it returns [ErrClosed]. If this
// machine has no socket for the dial, Verify returns that error and declares nothing.
//
// Without Verify each node probes one member per Timing.ProbeInterval, so that a few survivors need
// minutes to find a hundred dead members.
func (g *Gossip) Verify(ctx context.Context, m Member) error {
	if !g.started.Load() || g.ctx.Err() != nil {
		return ErrClosed
	}

	dial, cancel := g.late.WithTimeout(ctx, verifyTimeout, late.Handshake)
	defer cancel()
	_, err := g.transport.Probe(dial, m.Name, m.Addr.String())
	if err == nil || errors.Is(err, ErrLeaving) || errors.Is(err, ErrNamePending) || errors.Is(err, ErrNameTaken) {
		return nil // the member has answered
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if sockerr.Exhausted(err) {
		return fmt.Errorf("membership: verify %s: %w", m.Name, err)
	}
	return g.declareDead(m)
}

// declareDead is Crashed, but waits for room in the queue.
func (g *Gossip) declareDead(m Member) error {
	select {
	case g.deaths <- m:
		return nil
	case <-g.ctx.Done():
		return ErrClosed
	}
}

// reportDeaths reports the members that Crashed and declareDead have queued, until the Gossip is
// closed.
func (g *Gossip) reportDeaths() {
	for {
		select {
		case m := <-g.deaths:
			if err := g.reportDeath(m); err != nil {
				g.log.Debug("cannot declare a member failed", "member", m.Name, "error", err)
			}
		case <-g.ctx.Done():
			return
		}
	}
}

// reportDeath gives memberlist the same packet that another node would send to report the death.
// memberlist then spreads the report. The packet has the counter of the dead incarnation. The next
// incarnation chooses a higher one, so a packet that arrives late does not affect it.
func (g *Gossip) reportDeath(dead Member) error {
	if dead.Name == g.self.Name {
		return nil
	}
	state, err := g.stateOf(g.ctx, dead.Name)
	if m := state.member(); err != nil || !m.isRunning() || m.Incarnation != dead.Incarnation {
		return err
	}
	packet, err := g.self.deadPacket(state)
	if err != nil {
		return err
	}

	if others := g.members.othersAlive(); len(others) <= maxTold {
		for _, m := range others {
			_ = g.transport.WritePacket(packet, m.Addr) // gossip repeats it
		}
	}
	select {
	case g.packets <- &memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(g.transport.Addr()), Timestamp: time.Now()}:
	case <-g.ctx.Done():
	}
	return nil
}
