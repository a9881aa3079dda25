package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// zoneRoundTrip is what the relay adds to a round trip between two servers.
const zoneRoundTrip = 2 * time.Millisecond

// zoneCase is an operation across zones, and what it needs at least in Raft.
type zoneCase struct {
	format       string // of its names, with the percentile
	op           operation
	at           harness.Variant
	trips, syncs time.Duration
}

var zoneCases = []zoneCase{
	{"zones: put p%d at the leader", puts, harness.Leader, 1, 1},
	{"zones: put p%d at a follower", puts, harness.Follower, 2, 1},
	{"zones: read p%d at the leader", reads, harness.Leader, 1, 0},
	{"zones: read p%d at a follower", reads, harness.Follower, 1, 0},
}

func (z zoneCase) name(percentile int) string { return fmt.Sprintf(z.format, percentile) }

func (z zoneCase) add(r *harness.Report, sys *harness.System, p50, p99 time.Duration) {
	r.AddMetric(z.name(50), "ms", sys, harness.Milliseconds(p50))
	r.AddMetric(z.name(99), "ms", sys, harness.Milliseconds(p99))
}

// measureZones measures latencies in further clusters, whose servers are connected through relays.
func (b *bench) measureZones() error {
	cases := slices.DeleteFunc(slices.Clone(zoneCases), func(z zoneCase) bool {
		return !b.filter.MatchAny(z.name(50), z.name(99))
	})
	large := b.filter.MatchAny(besideLarge.name(50), besideLarge.name(99))
	if len(cases) == 0 && !large {
		return nil
	}

	var systems []*harness.System
	for _, near := range b.systemsNamed("kith", harness.Baseline, "etcd", dragonboatName) {
		sys, err := b.start(near.Name, filepath.Join(b.dir, "zones"), zoneRoundTrip)
		if err != nil {
			return err
		}
		systems = append(systems, sys)
	}
	limit, err := harness.MeasureLimit(b.dir, zoneRoundTrip)
	if err != nil {
		return err
	}

	for _, z := range cases {
		err := b.inTurns(systems, func(sys *harness.System, round int) error { return b.sampleZones(z, sys, round) })
		if err != nil {
			return err
		}
		least := z.trips*limit.RoundTrip + z.syncs*limit.Sync
		z.add(b.report, &harness.System{Name: "limit"}, least, least)
	}
	if !large {
		return nil
	}

	isOther := func(sys *harness.System) bool { return sys.Name != "kith" && sys.Name != harness.Baseline }
	return b.inTurns(slices.DeleteFunc(systems, isOther), b.sampleBesideLarge)
}

// sampleZones measures one window. In a round, the callers of all systems arrive at the same times.
func (b *bench) sampleZones(z zoneCase, sys *harness.System, round int) error {
	arrivals := harness.Arrivals{Rate: b.rate, Seed: uint64(round), Warmup: b.Warmup, Window: b.Window}
	var s harness.Sample
	err := sys.WithStableLeader(z.at, func(node int) error {
		job := &arrivalsJob{Arrivals: arrivals, Op: z.op, Node: node}
		return sys.Worker(node).Call(b.Warmup+b.Window+2*harness.DrainTimeout, "arrivals", job, &s)
	})
	if err == nil {
		b.addZones(z, sys, round, &s)
	}
	return err
}

// addZones reports the sample of one window.
func (b *bench) addZones(z zoneCase, sys *harness.System, round int, s *harness.Sample) {
	harness.Progress("%s, round %d of %d: %s %s", z.name(99), round+1, b.Rounds, sys.Name, harness.FormatDuration(s.P99()))
	z.add(b.report, sys, s.P50(), s.P99())
}

// arrivalsJob is an open loop in which each caller does Op once, with a random key.
type arrivalsJob struct {
	harness.Arrivals
	Op   operation
	Node int // that serves the callers
}

// ProfileName implements [harness.Profiled].
func (a *arrivalsJob) ProfileName() string { return "zones-" + string(a.Op) }

// Run returns a *harness.Sample.
func (a *arrivalsJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, a.Node, harness.CPUCallers)
	if err != nil {
		return nil, err
	}
	keys := keyNames(keyCount)
	return a.Arrivals.Run(ctx, func(ctx context.Context, i int) error { return a.Op.with(conns[i%len(conns)], keys)(ctx) })
}
