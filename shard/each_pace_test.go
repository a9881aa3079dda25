package shard_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

func TestEachPacesKeyThatWritesItself(t *testing.T) {
	withService(t, 1, 256, func(t *testing.T, s *service) {
		node := s.Node("alpha")
		keys := kv.Typed[int](node.KV(), "feeds/", nil)
		var calls atomic.Int64
		s.wg.Go(func() {
			shard.Each(t.Context(), node, setName, keys, func(ctx context.Context, key string, n int) (err error) {
				if calls.Add(1); n >= 0 {
					time.Sleep(time.Millisecond)
					_, err = keys.Set(ctx, key, n+1)
				}
				return err
			})
		})
		set := func(n int) {
			if _, err := keys.Set(t.Context(), "news", n); err != nil {
				t.Fatal(err)
			}
		}
		reported := func() bool {
			return slices.ContainsFunc(node.Status().Findings, func(f kithtype.Finding) bool { return f.Code == "key-restless" })
		}
		time.Sleep(5 * time.Second)

		set(0)
		time.Sleep(10 * time.Second)
		if n := calls.Load(); n < 5 || n > 10 || !reported() || !node.Status().Healthy() {
			t.Errorf("%d calls in 10 s, and the findings %v", n, node.Status().Findings)
		}

		before := calls.Load()
		set(-1)
		if time.Sleep(2 * time.Second); calls.Load() != before+1 {
			t.Error("the last change has waited for more than two seconds")
		}

		time.Sleep(15 * time.Second)
		set(-2)
		if time.Sleep(100 * time.Millisecond); calls.Load() != before+2 || reported() {
			t.Errorf("the pauses have not ended; the findings are %v", node.Status().Findings)
		}
	})
}

func TestEachPacesKeysThatWriteEachOther(t *testing.T) {
	withService(t, 1, 256, func(t *testing.T, s *service) {
		node := s.Node("alpha")
		keys := kv.Typed[int64](node.KV(), "feeds/", nil)
		other := map[string]string{"ping": "pong", "pong": "ping"}
		var calls atomic.Int64
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		stopped := make(chan error, 1)
		go func() {
			stopped <- shard.Each(ctx, node, setName, keys, func(ctx context.Context, key string, _ int64) error {
				time.Sleep(time.Millisecond)
				_, err := keys.Set(ctx, other[key], calls.Add(1))
				return err
			})
		}()
		time.Sleep(5 * time.Second)

		if _, err := keys.Set(t.Context(), "ping", 0); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(10 * time.Second); calls.Load() < 10 || calls.Load() > 25 {
			t.Errorf("%d calls in 10 s", calls.Load())
		}

		stop()
		sim.TakesAtMost(t, 500*time.Millisecond, "a stop during the pause", func() { <-stopped })
	})
}

func TestEachPacesStarts(t *testing.T) {
	for name, test := range map[string]struct {
		options []shard.Option
		most    int
		within  time.Duration
	}{
		"MaxLoads": {[]shard.Option{shard.MaxLoads(2)}, 2, 20 * time.Millisecond},
		"default":  {nil, 32, time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withPollers(t, func(t *testing.T, p *pollers) {
				const keys = 500
				p.start("alpha", test.options...)
				p.awaitShares(1)
				p.add(numbered(keys)...)
				p.Await("all keys run", func() bool { return p.runningOn("alpha") == keys })

				p.mu.Lock()
				defer p.mu.Unlock()
				for i, start := range p.starts[test.most:] {
					if gap := start.Sub(p.starts[i]); gap < test.within {
						t.Fatalf("%d calls have begun within %v", test.most+1, gap)
					}
				}
			})
		})
	}
}
