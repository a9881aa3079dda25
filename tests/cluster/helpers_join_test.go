package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/tests/sim"
)

// newcomer is a virtual machine beside a kithtest cluster, whose host name and address a test can
// change between starts.
type newcomer struct {
	c        *kithtest.Cluster
	hostName string
	addr     netip.Addr
	disk     *memdisk.Disk
	log      *syncBuffer // warnings
	cfg      kith.Config
}

// newNewcomer returns the machine 10.0.1.n, which joins through alpha.
func newNewcomer(t *testing.T, c *kithtest.Cluster, n int) *newcomer {
	return &newcomer{
		c:        c,
		hostName: fmt.Sprint("host", n),
		addr:     newcomerAddr(n),
		disk:     memdisk.New(),
		log:      new(syncBuffer),
		cfg: kith.Config{
			Join:      "10.0.0.1:8318",
			Key:       c.Key(),
			Dir:       "/state",
			PeersPath: filepath.Join(t.TempDir(), "missing.json"),
			Messages:  kith.Messages{Off: true},
		},
	}
}

func newcomerAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 1, byte(n)}) }

// asObserver leaves only the settings that an observer needs.
func (m *newcomer) asObserver() *newcomer {
	m.cfg.Observer, m.cfg.Dir = true, ""
	return m
}

func (m *newcomer) tryStart(ctx context.Context, t *testing.T) (*kith.Node, error) {
	machine := host.Simulate(m.disk.Mount(), m.addr)
	machine.Name = m.hostName

	cfg := m.cfg
	cfg.Network, cfg.Simulation = m.c.Network().Host(m.addr), kith.NewSimulation(machine)
	cfg.Logger = slog.New(slog.NewTextHandler(m.log, &slog.HandlerOptions{Level: slog.LevelWarn}))

	node, err := kith.Start(ctx, cfg)
	if err == nil {
		t.Cleanup(func() { node.Close() })
	}
	return node, err
}

// start starts the node and waits until it is ready.
func (m *newcomer) start(t *testing.T) *kith.Node {
	t.Helper()
	ctx := sim.WithTimeout(t, 2*time.Minute)

	node, err := m.tryStart(ctx, t)
	if err == nil {
		err = node.Ready(ctx)
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", m.hostName, err, m.log)
	}
	return node
}

// fails checks that the start fails with an error that has all of the words.
func (m *newcomer) fails(t *testing.T, words ...string) {
	t.Helper()
	_, err := m.tryStart(sim.WithTimeout(t, 5*time.Minute), t)
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			t.Errorf("the error lacks %q: %v", w, err)
		}
	}
}

// startTogether starts all machines at once, and waits until they are ready.
func startTogether(t *testing.T, machines []*newcomer) []*kith.Node {
	t.Helper()
	ctx := sim.WithTimeout(t, 5*time.Minute)

	nodes := make([]*kith.Node, len(machines))
	var wg sync.WaitGroup
	for i, m := range machines {
		wg.Go(func() {
			var err error
			if nodes[i], err = m.tryStart(ctx, t); err == nil {
				err = nodes[i].Ready(ctx)
			}
			if err != nil {
				t.Errorf("%s: %v", m.hostName, err)
			}
		})
	}

	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	return nodes
}

// silentAddr returns the nth address at which nothing answers, not even with a refusal.
func silentAddr(c *kithtest.Cluster, n int) netip.Addr {
	addr := netip.AddrFrom4([4]byte{10, 0, 2, byte(n)})
	c.Network().Host(addr).PowerOff()
	return addr
}

// awaitEntries waits until alpha's list has exactly these entries beside the first n, as
// "name host:port".
func awaitEntries(t *testing.T, c *kithtest.Cluster, n int, want ...string) {
	t.Helper()
	var got []string
	for range 1000 {
		got = nil
		for _, p := range c.Node("alpha").Peers().Sorted()[n:] {
			got = append(got, p.Name+" "+p.ControlEndpoint())
		}
		if fmt.Sprint(got) == fmt.Sprint(want) {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatalf("the list has %q, want %q", got, want)
}
