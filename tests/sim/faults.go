package sim

import (
	"strings"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
)

const (
	// FarDelay, one way, is the limit of "slow, not failed" in docs/design/promises.md.
	FarDelay = 150 * time.Millisecond
	// SlowestSync is that limit for an fsync.
	SlowestSync = 500 * time.Millisecond
)

// CutControl drops gossip and consensus between a running node and others, until Heal. Messages
// still pass.
func CutControl(c *kithtest.Cluster, name string, others ...string) {
	block := func(from, to string) { c.Network().BlockPortFrom(c.Addr(from), c.Node(to).Status().ControlAddr) }
	for _, other := range others {
		block(name, other)
		block(other, name)
	}
}

// SlowSyncs makes each fsync of the nodes' logs take d.
func SlowSyncs(c *kithtest.Cluster, names []string, d time.Duration) {
	for _, name := range names {
		c.Disk(name).OnOp(func(op memdisk.Op) error {
			if op.Kind == memdisk.Sync && strings.HasSuffix(op.Path, ".wal") {
				time.Sleep(d)
			}
			return nil
		})
	}
}

// PerGoroutine is the scheduling delay that each computing goroutine causes on one processor.
const PerGoroutine = 20 * time.Millisecond

// Compute gives the nodes the scheduling delay of so many computing goroutines.
func Compute(c *kithtest.Cluster, goroutines int, nodes ...*kith.Node) {
	for _, n := range nodes {
		c.SetSchedulingDelay(n.Name(), time.Duration(goroutines)*PerGoroutine)
	}
}

// ComputeMore raises the load to 128 goroutines in half a minute.
func ComputeMore(c *kithtest.Cluster, nodes ...*kith.Node) {
	for n := range 128 {
		Compute(c, n+1, nodes...)
		time.Sleep(30 * time.Second / 128)
	}
}

// PutBehindProxy makes all connections to the control port of n pass a proxy, until Heal.
func PutBehindProxy(c *kithtest.Cluster, n *kith.Node) {
	c.Network().Proxy(n.Status().ControlAddr)
	c.ResetConnections(n.Name())
	time.Sleep(2 * time.Second)
}
