package kv_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
)

func TestBusyLeaderLeavesFollowersAShare(t *testing.T) {
	long.Test(t)
	for name, test := range map[string]struct {
		callers [3]int // of the leader and the followers
		work    time.Duration
	}{
		"equal pools":   {callers: [3]int{16, 16, 16}},
		"single caller": {callers: [3]int{16, 1, 0}},
		"slow function": {callers: [3]int{12, 12, 12}, work: 5 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			options := kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond}}
			kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
				time.Sleep(3 * time.Second)
				if err := c.Node("alpha").TransferLeader(t.Context(), "alpha"); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 600*time.Millisecond)
				defer cancel()

				var done [3]atomic.Int64
				var all sync.WaitGroup
				add := func(n int) (int, error) { time.Sleep(test.work); return n + 1, nil }
				for i, node := range c.Nodes() {
					for range test.callers[i] {
						all.Go(func() {
							for ; ctx.Err() == nil; time.Sleep(rand.N(100 * time.Microsecond)) {
								if _, _, err := kv.Typed[int](node.KV(), "", nil).Update(ctx, "n", add); err == nil {
									done[i].Add(1)
								}
							}
						})
					}
				}
				all.Wait()

				if leader, followers := done[0].Load(), done[1].Load()+done[2].Load(); 50*followers <= leader {
					t.Errorf("the leader has made %d updates, and the followers %d", leader, followers)
				}
			})
		})
	}
}
