package main

import (
	"context"
	"slices"

	"github.com/kith-go/kith/bench/harness"
)

const (
	adds operation = "adds"
	// toOneKey is the variant of adds. The leader serves its callers.
	toOneKey harness.Variant = "to one key"
	// ownPuts is the rival that stands for kith's puts at the same node.
	ownPuts = "own-puts"
)

// adder is implemented by connections with an operation for counters.
type adder interface {
	// add adds one to the key.
	add(ctx context.Context, key string) error
}

// add adds one to the counter that all callers share, in the fastest way that the system has.
func add(ctx context.Context, to conn) error {
	if a, ok := to.(adder); ok {
		return a.add(ctx, "hits")
	}
	return increment(ctx, to)
}

// measureAdds compares kith's adds with its puts, with etcd, and with Redis.
func (b *bench) measureAdds() error {
	cases := func(sys *harness.System) []harness.Case {
		return []harness.Case{{System: sys, Op: string(adds), Variant: toOneKey, Callers: updateCallers}}
	}
	systems := b.systemsNamed("kith")
	if len(systems) == 0 || !b.filter.MatchCase(cases(systems[0])[0]) {
		return nil
	}

	redis, err := b.startRedis()
	if err != nil {
		return err
	}
	systems = append(systems, &harness.System{Name: ownPuts, Embedded: true, Cluster: systems[0].Cluster})
	systems = slices.Concat(systems, b.systemsNamed("etcd"), redis)

	return b.report.MeasureRounds(b.Rounds, systems, cases, func(c harness.Case) (*harness.Sample, error) {
		if c.System.Name == ownPuts {
			c.Op = string(puts)
		}
		return b.sample(c)
	})
}
