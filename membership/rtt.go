package membership

import (
	"fmt"
	"time"

	"github.com/hashicorp/serf/coordinate"
)

// EstimateRTT returns the round trip between two members, as their network coordinates estimate it.
// Either may be this node. It sends nothing and does not block, and the two members need no
// connection to each other. The estimate from a member to itself is 0.
//
// Each probe improves the coordinate of the node that sends it, so estimates are rough for about
// the first minute after a start. This node learns the coordinate of a member when it probes that
// member, which is every n probe intervals in a cluster of n.
//
// The error matches [ErrUnknownMember] or [ErrNoCoordinate]. A member has no coordinate if it has
// left or failed, was not probed yet, or sends invalid coordinates.
func (g *Gossip) EstimateRTT(a, b string) (time.Duration, error) {
	if m, _ := g.members.get(a); a == b && m.isRunning() {
		return 0, nil
	}

	from, err := g.coordinateOf(a)
	if err != nil {
		return 0, err
	}
	to, err := g.coordinateOf(b)
	if err != nil {
		return 0, err
	}
	return from.DistanceTo(to), nil
}

func (g *Gossip) coordinateOf(name string) (*coordinate.Coordinate, error) {
	m, known := g.members.get(name)
	if !known {
		return nil, fmt.Errorf("%w %q", ErrUnknownMember, name)
	}
	if !m.isRunning() {
		return nil, fmt.Errorf("%w of %s: it has %v", ErrNoCoordinate, name, m.Status)
	}

	c := g.coordinates.of(name, m.Local)
	switch {
	case c != nil:
		return c, nil
	case m.Local:
		return nil, fmt.Errorf("%w of %s: it has not probed a member that has one yet", ErrNoCoordinate, name)
	}
	return nil, fmt.Errorf("%w of %s: it has just started, answers no probes of this node, or runs a release without coordinates",
		ErrNoCoordinate, name)
}

// RTT returns the round trip from this node to another member: the estimate from their coordinates
// or, if a coordinate is missing, the round trip of the latest probe. ok is false if neither is
// known, and for a member that is not alive or is unreachable. It does not block.
func (g *Gossip) RTT(name string) (rtt time.Duration, ok bool) {
	m, _ := g.members.get(name)
	if m.Status != StatusAlive || m.Unreachable || m.Local {
		return 0, false
	}

	own, other := g.coordinates.of("", true), g.coordinates.of(name, false)
	if own == nil || other == nil {
		return m.RTT, m.RTT > 0
	}
	return own.DistanceTo(other), true
}
