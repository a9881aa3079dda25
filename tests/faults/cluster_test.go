package faults_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// randomCluster chooses the size of a cluster, its zones, network and clocks, and how long an fsync takes.
func randomCluster(t *testing.T, seed uint64, chance *rand.Rand) (size int, opts kithtest.Options, b *budget) {
	size = []int{3, 3, 3, sim.SizeWithSpare, 5}[chance.IntN(5)]
	if seed%50 == 25 {
		size = 11
	}
	opts = kithtest.Options{Seed: seed, Drift: make(map[string]float64), Conditions: memnet.Conditions{
		Loss: []float64{0, 0.01, 0.1}[chance.IntN(3)], Delay: time.Millisecond, Jitter: 3 * time.Millisecond, Duplicate: 0.01,
	}}
	// Every other seed has a slow network, slow disks or both.
	var slowDisk time.Duration
	if slow := chance.IntN(6); slow < 3 {
		opts.Conditions.Loss = min(opts.Conditions.Loss, 0.01)
		if slow != 0 {
			opts.Conditions.Delay = time.Duration(1+chance.IntN(150)) * time.Millisecond
			opts.Conditions.Bandwidth = []int{0, 100 << 10, 1 << 20}[chance.IntN(3)]
		}
		if slow != 1 {
			slowDisk = time.Duration(1+chance.IntN(500)) * time.Millisecond
		}
	}
	snapshots := []int64{0, 4 << 10, 32 << 10}[chance.IntN(3)] // small values make nodes catch up by snapshot
	noCrashDetection := chance.IntN(4) == 0
	opts.SnapshotBytes, opts.HostNames = snapshots, seed%3 == 0
	short := shortSessions(seed, size, slowDisk == 0 && opts.Conditions.Delay == time.Millisecond)
	zoned := chance.IntN(2) == 0
	opts.Configure = func(name string, cfg *kith.Config) {
		cfg.NoCrashDetection = noCrashDetection
		if size == sim.SizeWithSpare {
			cfg.ReplaceAfter = 10 * time.Second
		}
		if zoned {
			cfg.Zone = zoneOf(name, size)
		}
		if seed%5 != 1 { // without TLS, handshakes pass where large packets are lost
			cfg.Key, cfg.Insecure = "", true
		}
		if short(name) {
			cfg.ElectionTimeout = kith.MinElectionTimeout
		} else if slowDisk == 0 {
			cfg.SessionTTL, cfg.LongestSessionTTL = kith.MinSessionTTL, kith.DefaultLongestSessionTTL
		}
	}
	for _, name := range kithtest.Names(size) {
		opts.Drift[name] = []float64{-0.01, 0, 0.01}[chance.IntN(3)]
	}
	opts.Logger = faultsLogger()
	t.Logf("%d nodes, %+v, syncs take %v, zones: %v", size, opts.Conditions, slowDisk, zoned)

	b = newBudget(opts.Conditions)
	b.sync, b.short = slowDisk, short
	return size, opts, b
}

// zoneOf gives the last two peers zones of their own. They must get votes, or doctor warns.
func zoneOf(name string, size int) string {
	if slices.Contains(kithtest.Names(size)[size-2:], name) {
		return "zone-of-" + name
	}
	return "main"
}

// shortSessions returns which nodes have sessions of one second. Of the seeds with a fast network and
// fast disks, a third has them on all nodes, and a third on every other one.
func shortSessions(seed uint64, size int, fast bool) func(name string) bool {
	mixture := rand.New(rand.NewPCG(seed, 1)).IntN(3)
	return func(name string) bool {
		everyOther := (uint64(slices.Index(kithtest.Names(size), name))+seed)%2 == 0
		return fast && (mixture == 0 || mixture == 1 && everyOther)
	}
}
