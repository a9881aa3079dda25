package shard_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// TestMostShards compares the highest count with a tenth of it.
func TestMostShards(t *testing.T) {
	long.Costly(t)

	type cost struct{ bytes, writes, milliseconds float64 }
	measure := func(count int) (c cost) {
		withService(t, 3, count, func(t *testing.T, s *service) {
			before := memory()
			s.run("alpha", echo)
			s.run("bravo", echo)
			revision := s.awaitBalanced(2).Revision

			began := time.Now()
			s.run("charlie", echo)
			c.writes = float64(s.awaitBalanced(3).Revision - revision)
			c.milliseconds = float64(time.Since(began).Milliseconds())
			c.bytes = memory() - before

			s.Kill("alpha")
			s.awaitBalanced(2)
			if _, err := s.set("bravo").Call(t.Context(), s.keyOf(count-1), nil); err != nil {
				t.Error(err)
			}
			if most := count + count/3 + count/3 + 1; s.started() > most {
				t.Errorf("%d starts, want at most %d", s.started(), most)
			}
		})

		t.Logf("%d shards: %+v", count, c)
		return c
	}

	few, most := measure(shard.MaxCount/10), measure(shard.MaxCount)
	if most.writes > 12*few.writes || most.milliseconds > 12*few.milliseconds {
		t.Error("ten times the shards cost more than twelve times as much")
	}

	// A shard takes 14 to 16 kB at both counts. The memory of the small run is too noisy for a ratio.
	if each := most.bytes / shard.MaxCount; each > 18_000 {
		t.Errorf("each shard takes %.0f bytes", each)
	}
}

// memory returns the bytes of the live heap.
func memory() float64 {
	runtime.GC()
	runtime.GC() // for pools

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

func TestObserversComeAndGo(t *testing.T) {
	long.Costly(t)

	const observers = 50
	withService(t, 3, 256, func(t *testing.T, s *service) {
		var names []string
		added := 0
		add := func() {
			added++
			names = append(names, fmt.Sprint("web-", added))
			s.runOn(s.AddObserver(names[len(names)-1]), echo)
		}

		for range observers {
			add()
		}
		s.awaitBalanced(observers)

		chance := rand.New(rand.NewPCG(1, 1))
		for range 3 {
			for _, end := range []func(string){s.Kill, s.Leave, s.Kill, s.Kill} {
				i := chance.IntN(len(names))
				end(names[i])
				names = slices.Delete(names, i, i+1)
				add()
			}
			s.awaitBalanced(observers)
		}

		for _, caller := range []string{"alpha", names[0]} {
			for index := range s.count {
				if _, err := s.set(caller).Call(within(t, time.Minute), s.keyOf(index), nil); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// BenchmarkCall compares calls by key with requests, over loopback.
func BenchmarkCall(b *testing.B) {
	c := kithtest.Start(b, 2, kithtest.Options{Logger: slog.New(slog.DiscardHandler)})
	owner, caller := c.Node("alpha"), c.Node("bravo")

	reply := func(_ context.Context, r transport.Message) (transport.Message, error) {
		return transport.Message{Body: r.Body}, nil
	}
	if err := owner.Handle("echo", reply); err != nil {
		b.Fatal(err)
	}

	var wg sync.WaitGroup
	b.Cleanup(wg.Wait)
	wg.Go(func() { owner.Shards(setName, 1024).Run(b.Context(), handling(reply)) })

	set, keys := caller.Shards(setName, 1024), make([]string, 4096)
	for i := range keys {
		keys[i] = "tenant-" + strconv.Itoa(i)
		if _, err := set.Call(b.Context(), keys[i], nil); err != nil {
			b.Fatal(err)
		}
	}

	body := make([]byte, 64)
	run := func(name string, call func(node *kith.Node, key string) (transport.Message, error)) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(32)
			b.RunParallel(func(pb *testing.PB) {
				for i := rand.Int(); pb.Next(); i++ {
					if _, err := call(caller, keys[i%len(keys)]); err != nil {
						b.Error(err)
						return
					}
				}
			})
		})
	}

	ctx := b.Context()
	run("Request", func(n *kith.Node, _ string) (transport.Message, error) { return n.Request(ctx, "alpha", "echo", body) })
	run("Call", func(_ *kith.Node, key string) (transport.Message, error) { return set.Call(ctx, key, body) })
}
