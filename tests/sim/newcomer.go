package sim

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
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
)

// Newcomer is a virtual machine beside a kithtest cluster, whose host name and address a test can
// change between starts.
type Newcomer struct {
	Cluster  *kithtest.Cluster
	HostName string
	Addr     netip.Addr
	Disk     *memdisk.Disk
	Log      *process.Output // warnings
	Config   kith.Config
}

// NewNewcomer returns the machine 10.0.1.n, which joins through alpha.
func NewNewcomer(t *testing.T, c *kithtest.Cluster, n int) *Newcomer {
	return &Newcomer{
		Cluster:  c,
		HostName: fmt.Sprint("host", n),
		Addr:     NewcomerAddr(n),
		Disk:     memdisk.New(),
		Log:      new(process.Output),
		Config: kith.Config{
			Join:      "10.0.0.1:8318",
			Key:       c.Key(),
			Dir:       "/state",
			PeersPath: filepath.Join(t.TempDir(), "missing.json"),
			Messages:  kith.Messages{Off: true},

			Standalone: true, // for a list with one entry
		},
	}
}

// NewcomerAddr returns 10.0.1.n.
func NewcomerAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 1, byte(n)}) }

// AsObserver leaves only the settings that an observer needs.
func (m *Newcomer) AsObserver() *Newcomer {
	m.Config.Observer, m.Config.Dir = true, ""
	return m
}

// TryStart starts the node, and does not wait until it is ready. The node closes with the test. Any
// goroutine may call TryStart.
func (m *Newcomer) TryStart(ctx context.Context, t *testing.T) (*kith.Node, error) {
	machine := host.Simulate(m.Disk.Mount(), m.Addr)
	machine.Name = m.HostName

	cfg := m.Config
	cfg.Network, cfg.Simulation = m.Cluster.Network().Host(m.Addr), kith.NewSimulation(machine)
	cfg.Logger = slog.New(slog.NewTextHandler(m.Log, &slog.HandlerOptions{Level: slog.LevelWarn}))

	node, err := kith.Start(ctx, cfg)
	if err == nil {
		t.Cleanup(func() { node.Close() })
	}
	return node, err
}

// Start starts the node and waits until it is ready.
func (m *Newcomer) Start(t *testing.T) *kith.Node {
	t.Helper()
	ctx := WithTimeout(t, 2*time.Minute)

	node, err := m.TryStart(ctx, t)
	if err == nil {
		err = node.Ready(ctx)
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", m.HostName, err, m.Log)
	}
	return node
}

// Fails checks that the start fails with an error that has all of the words.
func (m *Newcomer) Fails(t *testing.T, words ...string) {
	t.Helper()
	_, err := m.TryStart(WithTimeout(t, 5*time.Minute), t)
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			t.Errorf("the error lacks %q: %v", w, err)
		}
	}
}

// StartTogether starts all machines at once, and waits until they are ready.
func StartTogether(t *testing.T, machines []*Newcomer) []*kith.Node {
	t.Helper()
	ctx := WithTimeout(t, 5*time.Minute)

	nodes := make([]*kith.Node, len(machines))
	var wg sync.WaitGroup
	for i, m := range machines {
		wg.Go(func() {
			var err error
			if nodes[i], err = m.TryStart(ctx, t); err == nil {
				err = nodes[i].Ready(ctx)
			}
			if err != nil {
				t.Errorf("%s: %v", m.HostName, err)
			}
		})
	}

	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	return nodes
}

// SilentAddr returns the nth address at which nothing answers, not even with a refusal.
func SilentAddr(c *kithtest.Cluster, n int) netip.Addr {
	addr := netip.AddrFrom4([4]byte{10, 0, 2, byte(n)})
	c.Network().Host(addr).PowerOff()
	return addr
}
