package replica_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/shard"
)

func TestStatusNamesWhatStopWaitsFor(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		r := c.start("alpha", replica.Config{Linger: new(2 * time.Second)}, with(func(r *replica.Replica) {
			r.Accept(func(_ context.Context, stop <-chan struct{}) error {
				<-stop
				time.Sleep(2 * time.Second)
				return nil
			})
			r.Go(func(ctx context.Context) error {
				return r.Node().Shards("tenants", 1).Run(ctx, func(_ context.Context, s *shard.Shard) error {
					<-s.Draining()
					time.Sleep(2 * time.Second)
					return nil
				})
			})
			r.Lead(r.Node().Group("db"), 1, func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(1400 * time.Millisecond)
				return nil
			})
		}))
		stopping := func() string {
			for _, f := range r.node.Status().Notices {
				if f.Code == "stopping" {
					return f.Text
				}
			}
			return ""
		}

		if time.Sleep(5 * time.Second); stopping() != "" {
			t.Errorf("before the stop: %s", stopping())
		}
		r.beginStop()
		for _, want := range []string{"load balancers", "the function of Accept at stop_status_test.go", `1 shard of "tenants"`, `the leader of group "db"`} {
			if time.Sleep(time.Second); !strings.Contains(stopping(), want) {
				t.Errorf("the status says %q, want %q", stopping(), want)
			}
			time.Sleep(time.Second)
		}
	})
}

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
			time.Sleep(time.Second)
			c.wantLogLine("started", "stop_limit="+want)
		})
	}
}

func TestLaterSetRaisesLimitOfStop(t *testing.T) {
	virtual(t, 1, func(t *testing.T, c *cluster) {
		c.start("alpha", replica.Config{}, with(func(r *replica.Replica) {
			r.Accept(untilStop)
			r.Go(func(ctx context.Context) error {
				time.Sleep(time.Second)
				return r.Node().Shards("tenants", 1, shard.DrainTimeout(time.Minute)).Run(ctx, func(context.Context, *shard.Shard) error { return nil })
			})
		}))

		time.Sleep(2 * time.Second)
		c.wantLogLine("started", "stop_limit=35s")
		c.wantLogLine("raised", "stop_limit=1m39s")
	})
}
