package replica_test

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
)

func TestReplicaLogsLimitOfStop(t *testing.T) {
	each := func(r *replica.Replica, options ...shard.Option) {
		replica.Each(r, "pollers", kv.Typed[int](r.Node().KV(), "feeds/", nil), func(context.Context, string, int) error { return nil }, options...)
	}

	for want, test := range map[string]struct {
		cfg   replica.Config
		setUp func(*replica.Replica)
	}{
		"35s":    {replica.Config{}, func(*replica.Replica) {}},
		"49s":    {replica.Config{}, func(r *replica.Replica) { each(r) }},
		"1m39s":  {replica.Config{}, func(r *replica.Replica) { each(r, shard.DrainTimeout(time.Minute)) }},
		"10m25s": {replica.Config{StopTimeout: 10 * time.Minute}, func(*replica.Replica) {}},
	} {
		virtual(t, 1, func(t *testing.T, c *cluster) {
			c.start("alpha", test.cfg, with(func(r *replica.Replica) {
				r.Accept(untilStop)
				test.setUp(r)
			}))
			c.wantLogLine("started", "stop_limit="+want)
		})
	}
}
