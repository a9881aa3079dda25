package membership

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/serf/coordinate"
)

// coordinates holds the network coordinates (Vivaldi) of this node and of the members that it has
// probed. The distance between two of them estimates their round trip. Its methods are safe for
// concurrent use, and do not block.
type coordinates struct {
	// tolerance is by how much the distance to a plausible coordinate can exceed the round trip.
	tolerance time.Duration

	mu       sync.Mutex // guards the fields below
	client   *coordinate.Client
	own      *coordinate.Coordinate            // that of client
	members  map[string]*coordinate.Coordinate // by name
	outliers map[string]bool                   // members whose last coordinate was implausible
}

func newCoordinates(timing Timing) *coordinates {
	c := &coordinates{
		tolerance: 2 * timing.ProbeTimeout, // no measured round trip exceeds ProbeTimeout
		members:   make(map[string]*coordinate.Coordinate),
		outliers:  make(map[string]bool),
	}
	c.resetLocked()
	return c
}

// resetLocked moves this node to the origin.
func (c *coordinates) resetLocked() {
	cfg := coordinate.DefaultConfig()
	cfg.Dimensionality, cfg.VivaldiErrorMax = dimensions, maxError

	c.client, _ = coordinate.NewClient(cfg) // fails only without dimensions
	c.own = c.client.GetCoordinate()
}

// payload returns what this node adds to its answer to a probe.
func (c *coordinates) payload() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return encodeCoordinate(c.own)
}

// observe takes the answer to a probe of a member, and moves this node accordingly. A member that
// sends no usable coordinate has none from then on.
func (c *coordinates) observe(name string, rtt time.Duration, payload []byte) {
	other := decodeCoordinate(payload)

	c.mu.Lock()
	defer c.mu.Unlock()

	delete(c.members, name)
	delete(c.outliers, name)
	if other == nil {
		return
	}

	// If most members are implausibly far away, it is this node that is in the wrong place, for
	// example after a long partition. It follows them then.
	plausible := maxDistance(c.own, other) <= rtt+c.tolerance
	if !plausible {
		if c.outliers[name] = true; len(c.outliers) <= len(c.members) {
			return
		}
	}

	own, err := c.client.Update(name, other, rtt)
	if err != nil { // the round trip is out of range
		return
	}

	if plausible {
		c.members[name] = other
	}
	if c.own = own; !isValid(own) {
		c.resetLocked()
	}
}

// maxDistance is the distance with or without the adjustment of other, which can hide its position.
func maxDistance(own, other *coordinate.Coordinate) time.Duration {
	unadjusted := *other
	unadjusted.Adjustment = 0
	return max(own.DistanceTo(other), own.DistanceTo(&unadjusted))
}

func (c *coordinates) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	delete(c.members, name)
	delete(c.outliers, name)
	c.client.ForgetNode(name)
}

// of returns the coordinate of a member, or nil if it has none that rests on a measurement. The
// caller must not change it.
func (c *coordinates) of(name string, local bool) *coordinate.Coordinate {
	c.mu.Lock()
	defer c.mu.Unlock()

	found := c.members[name]
	if local {
		found = c.own
	}
	if found == nil || !slices.ContainsFunc(found.Vec, func(x float64) bool { return x != 0 }) {
		return nil
	}
	return found
}
