package inproc

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/kith-go/kith/transport"
)

// Options configure a network. The zero value has no delays.
type Options struct {
	// Seed determines the delays.
	Seed uint64
	// MinDelay and MaxDelay limit how long a packet, or an attempt to connect, takes one way.
	MinDelay, MaxDelay time.Duration
	// Silence is how long a connection survives without a working network: 400 ms if zero.
	Silence time.Duration
	// Redial is the pause after a failed attempt to connect: 50 ms if zero.
	Redial time.Duration
}

// Network connects the engines of one process. Its methods identify nodes by the names of
// their messengers and may be called by any number of goroutines.
type Network struct {
	options Options

	mu        sync.Mutex // guards the fields below and the fault flags of all engines
	rand      *rand.Rand
	listeners map[string]*Engine // by endpoint
	cuts      map[[2]string]bool
	groups    map[string]int // each node's group in a partition; 0 for nodes in no group
	changed   chan struct{}  // closed and replaced when a fault begins or ends
}

// New returns a network without nodes.
func New(o Options) *Network {
	o.Silence = cmp.Or(o.Silence, 400*time.Millisecond)
	o.Redial = cmp.Or(o.Redial, 50*time.Millisecond)
	return &Network{
		options:   o,
		rand:      rand.New(rand.NewPCG(o.Seed, 1)),
		listeners: map[string]*Engine{},
		cuts:      map[[2]string]bool{},
		groups:    map[string]int{},
		changed:   make(chan struct{}),
	}
}

var (
	errReset   = errors.New("connection reset by peer")
	errRefused = errors.New("connection refused")
	errTimeout = errors.New("connection timed out")
	errHungUp  = errors.New("connection closed by peer")
)

// delay returns a random one-way delay.
func (n *Network) delay() time.Duration {
	spread := n.options.MaxDelay - n.options.MinDelay
	if spread <= 0 {
		return n.options.MinDelay
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.options.MinDelay + time.Duration(n.rand.Int64N(int64(spread)+1))
}

// change applies a fault or ends one.
func (n *Network) change(apply func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	apply()
	close(n.changed)
	n.changed = make(chan struct{})
}

// changeNode applies a fault to the engine that listens under the node's name, if any.
func (n *Network) changeNode(name string, apply func(*Engine)) {
	n.change(func() {
		for _, e := range n.listeners {
			if e.setup.Self.Name == name && !e.off {
				apply(e)
				return
			}
		}
	})
}

// Kill ends a node's process: the other ends of its connections break at once, and new connections are refused. Its
// own messenger notices nothing and must still be closed. A new engine can listen at the endpoint.
func (n *Network) Kill(name string) {
	n.changeNode(name, func(e *Engine) {
		e.dead = true
		delete(n.listeners, e.endpoint)
		for _, c := range e.connections() {
			c.other.end(errReset)
		}
	})
}

// PowerOff cuts the power of a node's machine. Unlike after Kill, the others notice it only when they
// have received nothing for Options.Silence.
func (n *Network) PowerOff(name string) {
	n.changeNode(name, func(e *Engine) { e.dead, e.off = true, true })
}

// Stop freezes a node's process, as SIGSTOP does. The others notice it when they have received nothing
// for Options.Silence.
func (n *Network) Stop(name string) { n.changeNode(name, func(e *Engine) { e.frozen = true }) }

// Continue ends Stop. Packets that were sent meanwhile arrive, unless the other side has given up the connection.
func (n *Network) Continue(name string) { n.changeNode(name, func(e *Engine) { e.frozen = false }) }

// Cut drops everything between two nodes until Heal.
func (n *Network) Cut(a, b string) {
	n.change(func() { n.cuts[[2]string{a, b}], n.cuts[[2]string{b, a}] = true, true })
}

// Partition drops everything between nodes of different groups until Heal. Nodes that are
// not listed form another group. It replaces an earlier partition.
func (n *Network) Partition(groups ...[]string) {
	n.change(func() {
		clear(n.groups)
		for i, names := range groups {
			for _, name := range names {
				n.groups[name] = i + 1
			}
		}
	})
}

// Heal ends all cuts and partitions.
func (n *Network) Heal() {
	n.change(func() {
		clear(n.cuts)
		clear(n.groups)
	})
}

// Break resets the connections between two nodes. They connect again.
func (n *Network) Break(a, b string) {
	n.changeNode(a, func(e *Engine) {
		for _, c := range e.connections() {
			if c.remote.Name == b {
				c.end(errReset)
				c.other.end(errReset)
			}
		}
	})
}

// path is the state of the network from one engine to another, as the first engine sees it.
type path uint8

const (
	working path = iota
	silent       // nothing arrives
	paused       // the engine itself is frozen or dead: it notices nothing
)

func (n *Network) pathLocked(at *Engine, name string, remote *Engine) path {
	self := at.setup.Self.Name
	switch {
	case at.dead, at.frozen:
		return paused
	case n.cuts[[2]string{self, name}], n.groups[self] != n.groups[name], remote != nil && (remote.frozen || remote.off):
		return silent
	}
	return working
}

// path returns the state of the network between two engines, and a channel that is closed when that
// state may have changed.
func (n *Network) path(c *conn) (path, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.pathLocked(c.engine, c.remote.Name, c.other.engine), n.changed
}

// find returns the engine that listens at an endpoint, for a node that connects to it. It returns an
// error if the attempt has failed, and neither an engine nor an error if the network is not working.
func (n *Network) find(from *Engine, name, endpoint string) (*Engine, path, <-chan struct{}, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.listeners[endpoint]
	switch path := n.pathLocked(from, name, to); {
	case path != working:
		return nil, path, n.changed, nil
	case to == nil:
		return nil, path, nil, errRefused
	case to.setup.Self.Name != name:
		return nil, path, nil, fmt.Errorf("%s answers there", to.setup.Self.Name)
	}
	return to, working, nil, nil
}

func (n *Network) listen(e *Engine) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if before := n.listeners[e.endpoint]; before != nil && !before.off {
		return fmt.Errorf("listen on %s: address already in use", e.endpoint)
	}
	n.listeners[e.endpoint] = e
	return nil
}

// leave stops listening. A machine without power remains silent instead of refusing.
func (n *Network) leave(e *Engine) {
	n.mu.Lock()
	defer n.mu.Unlock()

	switch {
	case n.listeners[e.endpoint] != e:
	case e.off: // keep a placeholder, so that the memory of the node can be freed
		n.listeners[e.endpoint] = &Engine{net: n, endpoint: e.endpoint, setup: transport.Setup{Self: e.setup.Self}, dead: true, off: true}
	default:
		delete(n.listeners, e.endpoint)
	}
}
