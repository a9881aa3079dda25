package programs

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// One follower reads each large value as soon as it is written. The other one waits for it in its own copy.
func TestFollowersReadLargeWrites(t *testing.T) {
	run(t, func(p *program) {
		p.SlowLink("alpha", "bravo", 10<<20)
		p.SlowLink("alpha", "charlie", 10<<20)
		reader, cache := p.Node("bravo").KV(), p.Node("charlie").KV().Stale()

		for i := range 20 {
			key := fmt.Sprint("image/", i)
			_, err := p.Node("alpha").KV().Set(p.t.Context(), key, make([]byte, 100<<10))
			p.must(err)

			p.call(0, 5*time.Second, func(ctx context.Context, _ int) error {
				if _, err := reader.Get(ctx, key); err != nil {
					return err
				}
				for ; ; time.Sleep(time.Millisecond) {
					if _, err := cache.Get(ctx, key); !errors.Is(err, kv.ErrNotFound) || ctx.Err() != nil {
						return err
					}
				}
			})
		}
	})
}

// Each new owner of a shard fills a cache, which counts like a call of a journal's function. The fleet
// grows, is rolled out, and loses a node.
func TestWarmUpsInGrowingFleet(t *testing.T) {
	const count = 16
	run(t, func(p *program) {
		var running atomic.Int32
		serve := func(name string) {
			go p.Node(name).Shards("app", count).Run(p.t.Context(), func(ctx context.Context, s *shard.Shard) error {
				p.note(func(r *report) { r.Applied++ })
				running.Add(1)
				defer running.Add(-1)
				select {
				case <-s.Draining():
				case <-ctx.Done():
				}
				return nil
			})
		}
		p.deploy(serve)
		for _, name := range kithtest.Names(6)[3:] {
			time.Sleep(3 * time.Second)
			p.observe(name)
			serve(name)
		}
		p.rollOut(serve)

		p.Kill("bravo")
		time.Sleep(3 * time.Second)
		p.restart("bravo")
		serve("bravo")

		p.Await("all shards run", func() bool { return running.Load() == count })
		p.check(nil)
	})
}

// The preferred leader is cut off, learns of a write late, and gets its role back. A key still expires on time.
func TestKeyExpiresAfterLeaderReturns(t *testing.T) {
	run(t, func(p *program) {
		ctx, keys := p.t.Context(), p.Node("charlie").KV()
		end := time.Now().Add(20 * time.Second)
		_, err := keys.Set(ctx, "code", nil, kv.TTL(time.Until(end)))
		p.must(err)

		p.cutOff("alpha", 4*time.Second)
		_, err = keys.Set(ctx, "other", nil)
		p.must(err)
		time.Sleep(5 * time.Second)
		p.Await("alpha leads", func() bool { return p.Node("alpha").TransferLeader(ctx, "alpha") == nil })

		time.Sleep(time.Until(end) - 100*time.Millisecond)
		_, err = keys.Get(ctx, "code")
		p.check(err)

		time.Sleep(time.Second)
		if _, err := keys.Get(ctx, "code"); !errors.Is(err, kv.ErrNotFound) {
			p.check(errors.Join(err, errors.New("the key has outlived its TTL")))
		}
	})
}
