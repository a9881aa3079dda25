package faults_test

import (
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

// withSlowDisk runs fn with a node whose latest fsyncs were slow, and whose disk still is.
func withSlowDisk(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster, n *kith.Node)) {
	kithtest.Virtual(t, 1, kithtest.Options{Logger: faultsLogger()}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		n := c.Nodes()[0]
		writeWithSyncs(t, c, n, 200, 0)
		writeWithSyncs(t, c, n, 10, sim.SlowestSync)
		fn(t, c, n)
	})
}

// writeWithSyncs sets how long the fsyncs of n take from now on, and writes count times.
func writeWithSyncs(t *testing.T, c *kithtest.Cluster, n *kith.Node, count int, sync time.Duration) {
	sim.SlowSyncs(c, []string{n.Name()}, sync)
	for range count {
		sim.MustSet(t, n, "key", "value")
	}
}

func checkDiskSlow(t *testing.T, c *kithtest.Cluster, n *kith.Node, want bool) {
	t.Helper()
	slow := func(f kithtype.Finding) bool { return f.Code == "disk-slow" }
	status, doctor := slices.ContainsFunc(n.Status().Findings, slow), slices.ContainsFunc(sim.Diagnose(t, c, n), slow)
	if status != want || doctor != want {
		t.Fatalf("disk-slow in the status: %v, in doctor: %v, want %v", status, doctor, want)
	}
}

func TestIdleDiskIsReportedUntilItRecovers(t *testing.T) {
	withSlowDisk(t, func(t *testing.T, c *kithtest.Cluster, n *kith.Node) {
		for range 4 {
			time.Sleep(cleanTime)
			checkDiskSlow(t, c, n, true)
		}

		before := n.Status().Consensus
		sim.SlowSyncs(c, []string{n.Name()}, 0)
		time.Sleep(cleanTime)
		checkDiskSlow(t, c, n, false)
		if now := n.Status().Consensus; now.Syncs != before.Syncs || now.SyncP99 != before.SyncP99 {
			t.Errorf("%d fsyncs with a p99 of %v, want %d with %v", now.Syncs, now.SyncP99, before.Syncs, before.SyncP99)
		}

		writeWithSyncs(t, c, n, 1, sim.SlowestSync)
		checkDiskSlow(t, c, n, true)
	})
}

func TestDiskThatKeepsStallingStaysReported(t *testing.T) {
	withSlowDisk(t, func(t *testing.T, c *kithtest.Cluster, n *kith.Node) {
		for stalls := 1; stalls <= 4; stalls++ {
			writeWithSyncs(t, c, n, 10, 0)
			time.Sleep(time.Minute)
			checkDiskSlow(t, c, n, stalls >= 3)
			writeWithSyncs(t, c, n, 1, sim.SlowestSync)
		}
	})
}
