package membership

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/serf/coordinate"
)

// coordinates holds the network coordinates (Vivaldi) of this node and of the members that it has
// probed. The distance between two coordinates estimates the round trip between their nodes. Its
// methods are safe for concurrent use, and do not block.
type coordinates struct {
	// tolerance is how far the distance to a coordinate may exceed the measured round trip before
	// the coordinate counts as implausible.
	tolerance time.Duration

	mu       sync.Mutex // guards the fields below
	client   *coordinate.Client
	own      *coordinate.Coordinate            // the current coordinate of client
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

// observe handles a member's answer to a probe, and updates this node's coordinate. If the answer
// has no usable coordinate, observe forgets the member's earlier coordinate.
func (c *coordinates) observe(name string, rtt time.Duration, payload []byte) {
	other := decodeCoordinate(payload)

	c.mu.Lock()
	defer c.mu.Unlock()

	delete(c.members, name)
	delete(c.outliers, name)
	if other == nil {
		return
	}

	// If most members are implausibly far away, this node's own coordinate is wrong, for example
	// after a long partition. In that case, update it from the implausible coordinates too.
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

// maxDistance returns the greater of the distances to other with and without its Adjustment. A large
// Adjustment could otherwise hide an implausible position.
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

// of returns the coordinate of a member, or nil if it has no coordinate that is based on a
// measurement. The caller must not change the result.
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
