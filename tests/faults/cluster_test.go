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
// Half of the seeds have default settings and timely nodes.
func randomCluster(t *testing.T, seed uint64, chance *rand.Rand) (size int, opts kithtest.Options, b *budget) {
	size = []int{3, 3, 3, sim.SizeWithSpare, 5}[chance.IntN(5)]
	if seed%50 == 25 {
		size = 11
	}
	if seed%8 < 4 { // the lower bits choose observers and clients
		b = timelyBudget(chance)
	} else {
		b = tunedBudget(seed, size, chance)
	}

	opts = kithtest.Options{
		Seed:          seed,
		Conditions:    b.network,
		SnapshotBytes: []int64{0, 4 << 10, 32 << 10}[chance.IntN(3)], // small values make nodes catch up by snapshot
		HostNames:     seed%3 == 0,
		Drift:         randomDrift(size, chance),
		Logger:        faultsLogger(),
	}
	noCrashDetection, zoned := chance.IntN(4) == 0, chance.IntN(2) == 0
	opts.Configure = func(name string, cfg *kith.Config) {
		if zoned {
			cfg.Zone = zoneOf(name, size)
		}
		if seed%5 != 1 { // without TLS, handshakes pass where large packets are lost
			cfg.Key, cfg.Insecure = "", true
		}
		if !b.tuned {
			return
		}

		cfg.NoCrashDetection = noCrashDetection
		if size == sim.SizeWithSpare {
			cfg.ReplaceAfter = 10 * time.Second
		}
		if b.short(name) {
			cfg.ElectionTimeout = kith.MinElectionTimeout
		} else if b.sync == 0 {
			cfg.SessionTTL, cfg.LongestSessionTTL = kith.MinSessionTTL, kith.DefaultLongestSessionTTL
		}
	}

	t.Logf("%d nodes, %+v, syncs take %v, zones: %v, tuned: %v", size, b.network, b.sync, zoned, b.tuned)
	return size, opts, b.counted()
}

// fastNetwork is the best network of the random tests.
var fastNetwork = memnet.Conditions{Delay: time.Millisecond, Jitter: 3 * time.Millisecond, Duplicate: 0.01}

// timelyBudget chooses the network and the disks of an ordinary cluster.
func timelyBudget(chance *rand.Rand) *budget {
	b := newBudget(fastNetwork)
	b.network.Delay = max(b.network.Delay, timelyDelay(chance)/2-b.network.Jitter)
	b.sync = timelyDelay(chance)
	return b
}

// timelyDelay returns no delay in half of the cases, and often the longest that is timely.
func timelyDelay(chance *rand.Rand) time.Duration {
	between := time.Duration(chance.Int64N(int64(timelyLimit))).Truncate(time.Millisecond)
	return []time.Duration{0, 0, 0, between, between, timelyLimit}[chance.IntN(6)]
}

// tunedBudget chooses a cluster with other settings. Every other one has a slow network, slow disks or both.
func tunedBudget(seed uint64, size int, chance *rand.Rand) *budget {
	b := &budget{network: fastNetwork, tuned: true}
	b.network.Loss = []float64{0, 0.01, 0.1}[chance.IntN(3)]

	slow := chance.IntN(6)
	if slow < 3 {
		b.network.Loss = min(b.network.Loss, 0.01)
		if slow != 0 {
			b.network.Delay = time.Duration(1+chance.IntN(150)) * time.Millisecond
			b.network.Bandwidth = []int{0, 100 << 10, 1 << 20}[chance.IntN(3)]
		}
		if slow != 1 {
			b.sync = time.Duration(1+chance.IntN(500)) * time.Millisecond
		}
	}
	b.short = shortSessions(seed, size, slow >= 3)
	return b
}

// randomDrift gives each node a clock that is right, or as wrong as sessions allow.
func randomDrift(size int, chance *rand.Rand) map[string]float64 {
	drift := make(map[string]float64)
	for _, name := range kithtest.Names(size) {
		drift[name] = []float64{-0.01, 0, 0.01}[chance.IntN(3)]
	}
	return drift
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
