package kith

import (
	"time"

	"github.com/kith-go/kith/internal/node/host"
)

// Simulation is the machine of a node in a test: a disk in memory, clocks that drift, and the
// engine for messages. Package kithtest sets one in the Config of each virtual node.
type Simulation struct{ host host.Host }

// NewSimulation returns a simulated machine. Its argument has an internal type, so applications
// call kithtest.Virtual instead.
func NewSimulation(h host.Host) *Simulation { return &Simulation{host: h} }

// host returns the machine that the node runs on.
func (c Config) host() host.Host {
	if c.Simulation != nil {
		return c.Simulation.host
	}
	return host.Real(c.Network)
}

// Now returns the wall clock by which the node schedules calls and backups. It is [time.Now], unless
// a test has changed it with kithtest's SetWallClock.
func (n *Node) Now() time.Time { return n.host.Now() }
