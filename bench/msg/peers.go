package main

import (
	"fmt"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The metrics of a node with many peers and no traffic except heartbeats.
func peersCPUName(n int) string     { return fmt.Sprintf("idle CPU of a node with %d peers", n) }
func peersMemoryName(n int) string  { return fmt.Sprintf("memory per peer of a node with %d", n) }
func peersThreadsName(n int) string { return fmt.Sprintf("threads of a node with %d peers", n) }

// idleSettle is the wait after the connections are established.
const idleSettle = 3 * time.Second

// measureManyPeers measures a node whose peers all run in one other process.
func (b *bench) measureManyPeers() error {
	sys := b.system("kith")
	if sys == nil || !b.match(peersCPUName(b.peers)) && !b.match(peersMemoryName(b.peers)) && !b.match(peersThreadsName(b.peers)) {
		return nil
	}
	harness.Progress("a node with %d peers", b.peers)
	s := harness.Spec{Members: []harness.Member{{Dir: b.secrets}}, Conns: b.peers}
	node, clientAddrs, err := b.child("kith-load", s)
	c := &harness.Cluster{System: "kith", LoadGenerator: node}
	defer func() { b.stop(c) }()
	if err != nil {
		return err
	}
	nodes, serverAddrs, err := b.child("kith-peers", s)
	if nodes != nil {
		c.Servers = []*harness.Child{nodes}
	}
	if err != nil {
		return err
	}
	before, err := memoryAfterGC(node)
	if err != nil {
		return err
	}
	if err := b.connect(c, clientAddrs, serverAddrs); err != nil {
		return err
	}
	time.Sleep(idleSettle)
	idle, err := harness.IdleCPU([]int{node.PID()}, b.IdleWindow())
	if err != nil {
		return err
	}
	after, err := memoryAfterGC(node)
	if err != nil {
		return err
	}
	count, err := harness.ProcStatus(node.PID(), "Threads")
	if err != nil {
		return err
	}
	b.report.AddMetric(peersCPUName(b.peers), "%", sys, idle)
	b.report.AddMetric(peersMemoryName(b.peers), "KiB", sys, (after-before)/float64(b.peers)/1024)
	b.report.AddMetric(peersThreadsName(b.peers), "", sys, float64(count))
	return nil
}

// memoryAfterGC returns the anonymous resident memory of a process in bytes, after a garbage
// collection.
func memoryAfterGC(c *harness.Child) (float64, error) {
	if err := c.GC(); err != nil {
		return 0, err
	}
	bytes, err := harness.AnonMemory(c.PID())
	return float64(bytes), err
}
