package main

import (
	"context"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// registry lists the child processes and their jobs.
var registry = harness.Registry[client]{
	Kinds: map[string]func(context.Context, harness.Spec) (client, func(), error){
		"kith":      kithServer,
		"kith-load": kithLoad,
		"etcd":      etcdServer,
		"etcd-load": etcdLoad,
		"nats":      natsServer,
		"nats-load": natsLoad,

		dragonboatName: dragonboatServer,
		tanName:        dragonboatServer,
		hashicorpName:  hashicorpServer,

		etcdJSON:           etcdServer,
		etcdJSON + "-load": etcdJSONLoad,

		redisserver.Durable + "-load":  redisLoad,
		redisserver.Defaults + "-load": redisLoad,
	},
	Jobs: map[string]func() harness.Job[client]{
		"load":     func() harness.Job[client] { return new(loadJob) },
		"arrivals": func() harness.Job[client] { return new(arrivalsJob) },
		"mixed":    func() harness.Job[client] { return new(mixedJob) },
		"large":    func() harness.Job[client] { return new(largeJob) },
		"kill":     func() harness.Job[client] { return new(failoverJob) },
		"snapshot": func() harness.Job[client] { return new(snapshotJob) },
		"watch":    func() harness.Job[client] { return new(watchJob) },
		"fill":     func() harness.Job[client] { return new(fillJob) },

		"counted":     func() harness.Job[client] { return new(countedJob) },
		"allocations": func() harness.Job[client] { return new(allocationsJob) },
		"collect":     func() harness.Job[client] { return new(collectJob) },
		"sessions":    func() harness.Job[client] { return new(sessionKeysJob) },
		"bulk":        func() harness.Job[client] { return new(bulkJob) },
		"bulk-fill":   func() harness.Job[client] { return new(bulkFillJob) },
	},
}

// client gives jobs access to a system.
type client interface {
	harness.Prober
	// conns returns a connection to node for each of n callers. Callers may share connections.
	conns(ctx context.Context, node, n int) ([]conn, error)
}

// conn is used by one caller. Reads discard the value.
type conn interface {
	put(ctx context.Context, key string, value []byte) error
	read(ctx context.Context, key string) error      // linearizable
	readLocal(ctx context.Context, key string) error // may be stale
}

// probe writes a key through node.
func probe(ctx context.Context, c client, node int) error {
	conns, err := c.conns(ctx, node, 1)
	if err != nil {
		return err
	}
	return conns[0].put(ctx, "probe", make([]byte, valueSize))
}
