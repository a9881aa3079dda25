package shard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func TestEachRefusesAnotherPrefix(t *testing.T) {
	const keys = 10
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		for i := range keys {
			for _, prefix := range []string{"feeds/", "probes/"} {
				if _, err := c.Node("alpha").KV().Set(t.Context(), fmt.Sprint(prefix, i), []byte("1")); err != nil {
					t.Fatal(err)
				}
			}
		}

		var running, started atomic.Int32
		each := func(ctx context.Context, name, prefix string) error {
			node := c.Node(name)
			return shard.Each(ctx, node, "pollers", kv.Typed[int](node.KV(), prefix, nil), func(ctx context.Context, _ string, _ int) error {
				started.Add(1)
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return nil
			})
		}

		// The first worker states no prefix, as one of the previous release.
		var workers sync.WaitGroup
		defer workers.Wait()
		former, stopFormer := context.WithCancel(t.Context())
		defer stopFormer()
		workers.Go(func() {
			c.Node("charlie").Shards("pollers", 256).Run(former, func(context.Context, *shard.Shard) error { return nil })
		})
		time.Sleep(time.Second)

		// Of two that start together, one wins.
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		losers := make(chan string, 2)
		for name, prefix := range map[string]string{"alpha": "feeds/", "bravo": "probes/"} {
			workers.Go(func() {
				if err := each(ctx, name, prefix); errors.Is(err, shard.ErrInvalid) {
					losers <- prefix
				}
			})
		}
		time.Sleep(time.Second)
		stopFormer()
		time.Sleep(10 * time.Second)
		if len(losers) != 1 || running.Load() != keys {
			t.Fatalf("%d calls have failed, and %d keys run", len(losers), running.Load())
		}

		// A later call fails without disturbing the keys that run.
		loser, before := <-losers, started.Load()
		for _, prefix := range []string{loser, ""} {
			if err := each(ctx, "charlie", prefix); !errors.Is(err, shard.ErrInvalid) || !strings.Contains(err.Error(), "another name") {
				t.Errorf("the prefix %q: got %v", prefix, err)
			}
		}
		if time.Sleep(3 * time.Second); started.Load() != before {
			t.Errorf("%d keys have started again", started.Load()-before)
		}

		// Once those workers stop, the name is free.
		stop()
		workers.Wait()
		next, stopNext := context.WithCancel(t.Context())
		defer stopNext()
		workers.Go(func() { each(next, "charlie", loser) })
		c.Await("the keys of the other prefix", func() bool { return running.Load() == keys })
	})
}
