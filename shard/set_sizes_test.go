package shard_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func TestCheckLimitsDoesNotDecodeOtherSets(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		const sets = 50
		for i := range sets {
			set := s.Node("alpha").Shards(fmt.Sprint(i), 1)
			s.wg.Go(func() { _ = set.Run(t.Context(), echo) })
		}
		time.Sleep(time.Second)

		set := s.set("alpha")
		allocations := testing.AllocsPerRun(100, func() {
			if err := set.CheckLimits(); err != nil {
				t.Fatal(err)
			}
		})
		if allocations >= sets {
			t.Errorf("%v allocations beside %d sets", allocations, sets)
		}
	})
}

// A set that waits for more workers has no locks yet. Its present count decides what it will take.
func TestCheckLimitsFollowsCountOfOtherSet(t *testing.T) {
	withService(t, 1, 600, func(t *testing.T, s *service) {
		s.setLimits(kith.Limits{StateBytes: 8 << 20}) // room for one such set

		for _, c := range []struct {
			count int
			want  error
		}{{1, nil}, {600, kv.ErrQuota}, {2, nil}} {
			ctx, stop := context.WithCancel(t.Context())
			other := s.Node("alpha").Shards("other", c.count, shard.MinWorkers(2))
			s.wg.Go(func() { _ = other.Run(ctx, echo) })
			time.Sleep(time.Second)

			if err := s.set("alpha").CheckLimits(); !errors.Is(err, c.want) {
				t.Errorf("beside %d shards: got %v, want %v", c.count, err, c.want)
			}
			stop()
			s.wg.Wait()
		}
	})
}
