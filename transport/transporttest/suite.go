package transporttest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/transport"
)

// World creates engines that can reach one another. It may also implement [Killer], [Stopper],
// [Mover] and [Breaker]; tests that need more than the world can do are skipped. The world's methods
// must be safe for concurrent use.
type World interface {
	// Engine returns a new engine for the named node, not started, that will listen at the node's
	// address. The node's previous engine, if any, is closed or killed.
	Engine(name string) transport.Engine
	// Address returns where the node listens, or will listen.
	Address(name string) transport.Address
}

// Killer can kill a node's process: its kernel closes its connections.
type Killer interface{ Kill(name string) }

// Stopper can pause a node's process and resume it, as SIGSTOP and SIGCONT do.
type Stopper interface {
	Stop(name string)
	Continue(name string)
}

// Mover can give a node another address, for its next engine.
type Mover interface{ Move(name string) }

// Breaker can break the connections between two nodes that continue to run.
type Breaker interface{ Break(a, b string) }

// Suite says what to test. Only World is required.
type Suite struct {
	// World creates a world for one test. It may use t.Cleanup.
	World func(t *testing.T) World
	// Virtual runs each test in virtual time (testing/synctest), for engines without real sockets.
	Virtual bool
	// Seeds is the number of runs with random faults. 0 means 4.
	Seeds int
}

// Run runs all tests as subtests of t, one after the other.
func Run(t *testing.T, s Suite) {
	if s.World == nil {
		t.Fatal("transporttest: Suite.World is nil")
	}

	groups := []struct {
		name  string
		tests []test
	}{
		{"Request", requests}, {"Limits", limits}, {"Publish", publications},
		{"RequestAll", requestAllTests}, {"Stream", streams}, {"Lifecycle", lifecycleTests}, {"Fault", faults},
	}
	for _, g := range groups {
		t.Run(g.name, func(t *testing.T) {
			for _, c := range g.tests {
				t.Run(c.name, func(t *testing.T) { s.run(t, c.run) })
			}
		})
	}
	for seed := range cmp.Or(s.Seeds, 4) {
		t.Run(fmt.Sprintf("RandomFaults/%d", seed), func(t *testing.T) {
			s.run(t, func(c *cluster) { randomFaults(c, uint64(seed)) })
		})
	}
}

func (s Suite) run(t *testing.T, f func(*cluster)) {
	body := func(t *testing.T) {
		f(&cluster{T: t, world: s.World(t), nodes: map[string]*node{}})
	}
	if s.Virtual {
		synctest.Test(t, body)
	} else {
		body(t)
	}
}

type test struct {
	name string
	run  func(*cluster)
}

// patience is how long a test waits for an expected event.
const patience = 30 * time.Second

// cluster is the nodes of one test.
type cluster struct {
	*testing.T
	world World
	nodes map[string]*node
	names []string // the list of peers
	runs  atomic.Uint64
}

// node is one run of a node.
type node struct {
	*transport.Messenger
	name string
}

// ctx returns a context that ends after patience.
func (c *cluster) ctx() context.Context {
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	c.Cleanup(cancel)
	return ctx
}

// start starts nodes that are peers of each other, and waits until all are connected.
func (c *cluster) start(names ...string) []*node {
	c.Helper()
	c.names = names
	var out []*node
	for _, name := range names {
		out = append(out, c.run(name, transport.Config{}))
	}
	c.awaitConnected()
	return out
}

// run starts one node, with the cluster's list of peers.
func (c *cluster) run(name string, config transport.Config) *node {
	c.Helper()
	config.Name, config.Engine = name, c.world.Engine(name)
	config.Incarnation = c.runs.Add(1)
	config.Log = slog.New(slog.NewTextHandler(c.Output(), nil))
	m, err := transport.New(config)
	if err != nil {
		c.Fatal(err)
	}
	n := &node{m, name}
	c.nodes[name] = n
	c.Cleanup(func() { _ = m.Close() })
	if !slices.Contains(c.names, name) {
		c.names = append(c.names, name)
	}
	m.SetPeers(c.list())
	return n
}

func (c *cluster) list() (list []transport.Address) {
	for _, name := range c.names {
		list = append(list, c.world.Address(name))
	}
	return list
}

// awaitConnected waits until all nodes are connected.
func (c *cluster) awaitConnected() {
	c.Helper()
	for _, n := range c.nodes {
		for _, p := range n.Peers() {
			if err := p.Await(c.ctx()); err != nil {
				c.Fatal(err)
			}
		}
	}
}

// handle adds a handler or fails the test.
func (c *cluster) handle(n *node, subject string, h transport.Handler, opts ...transport.HandleOption) {
	c.Helper()
	if err := n.Handle(subject, h, opts...); err != nil {
		c.Fatal(err)
	}
}

// eventually waits until ok returns true.
func (c *cluster) eventually(what string, ok func() bool) {
	c.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.Fatalf("timed out waiting until %s", what)
		}
	}
}

// require returns the world as a T, or skips the test.
func require[T any](c *cluster) T {
	w, ok := c.world.(T)
	if !ok {
		c.Skipf("the world does not implement %T", (*T)(nil))
	}
	return w
}

// echo replies with the request.
func echo(_ context.Context, r transport.Message) (transport.Message, error) {
	return transport.Message{Header: r.Header, Body: r.Body}, nil
}

// blocker has a handler that runs until its context ends or release is closed.
type blocker struct {
	started chan string // the peers that called
	ended   chan error  // the context's error, nil if released
	release chan struct{}
}

func newBlocker() *blocker {
	return &blocker{make(chan string, 1000), make(chan error, 1000), make(chan struct{})}
}

func (h *blocker) handle(ctx context.Context, r transport.Message) (transport.Message, error) {
	h.started <- r.Peer
	select {
	case <-h.release:
		h.ended <- nil
		return transport.Message{Body: []byte("released")}, nil
	case <-ctx.Done():
		h.ended <- ctx.Err()
		return transport.Message{}, ctx.Err()
	}
}
