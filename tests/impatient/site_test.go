package impatient

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

const (
	voters     = 3
	shardCount = 4
	// packetDelay is how long a packet takes on the virtual network.
	packetDelay = time.Millisecond
)

// site is a cluster of three voters and an observer, each with the same program and its clients.
type site struct {
	t        *testing.T
	cluster  *kithtest.Cluster
	configs  sync.Map // the latest kith.Config of each node, by name
	replicas [voters + 1]atomic.Pointer[replica]
	gateways *gateways // nil in virtual time

	shardStarts, shardStops atomic.Int32 // of the two lasting sets

	// The network between clients and replicas.
	newAddr func() string
	listen  func(ctx context.Context, addr string) (net.Listener, error)
	dial    func(ctx context.Context, network, addr string) (net.Conn, error)

	// strict says that calls run one at a time in virtual time, so every patient call must succeed.
	strict bool
	ledger ledger
	usual  map[string]extent // of each call
}

func inVirtualTime(t *testing.T, run func(*site)) {
	s := new(site)
	kithtest.Virtual(t, voters, s.options(t), func(t *testing.T, c *kithtest.Cluster) {
		serverIP, port := netip.MustParseAddr("10.9.0.1"), uint16(8000)
		clientHost := c.Network().Host(serverIP.Next())

		s.newAddr = func() string {
			port++
			return netip.AddrPortFrom(serverIP, port).String()
		}
		s.listen = c.Network().Host(serverIP).Listen
		s.dial = func(ctx context.Context, _, addr string) (net.Conn, error) { return clientHost.Dial(ctx, addr) }
		s.start(t, c)
		run(s)
	})
}

func onRealSockets(t *testing.T) *site {
	s := &site{
		gateways: newGateways(t),
		newAddr:  func() string { return ports.Addr(t) },
		listen:   func(_ context.Context, addr string) (net.Listener, error) { return net.Listen("tcp", addr) },
		dial:     new(net.Dialer).DialContext,
	}
	s.start(t, kithtest.Start(t, voters, s.options(t)))
	return s
}

func (s *site) options(t *testing.T) kithtest.Options {
	return kithtest.Options{
		Conditions: memnet.Conditions{Delay: packetDelay},
		Logger:     newLogger(t),
		Configure:  func(name string, cfg *kith.Config) { s.configs.Store(name, *cfg) },
	}
}

func (s *site) start(t *testing.T, c *kithtest.Cluster) {
	s.t, s.cluster = t, c
	s.ledger.entries, s.usual = make(map[string]*entry), make(map[string]extent)
	c.AddObserver("observer")
	sim.AwaitReady(t, c)

	var machines [len(s.replicas)]*machine
	for i, node := range c.Nodes() {
		machines[i] = &machine{site: s, index: i, apiAddr: s.newAddr(), webAddr: s.newAddr()}
		machines[i].run(node)
		t.Cleanup(func() { s.replicas[i].Load().stop() })
	}
	for i, m := range machines {
		m.connect(machines[(i+1)%len(machines)])
	}
}

// newLogger returns a logger that fails the test for a panic that kith or package http has recovered.
func newLogger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(panicDetector{t}, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

type panicDetector struct{ t *testing.T }

func (d panicDetector) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("panic")) {
		d.t.Errorf("logged: %s", line)
	}
	return len(line), nil
}
