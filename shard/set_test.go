package shard_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// TestOfNeverChanges has values that Python's hashlib has computed. Programs store them.
func TestOfNeverChanges(t *testing.T) {
	counts := []int{7, 256, 1000, 16384}
	for key, want := range map[string][]int{
		"":                       {1, 20, 652, 7188},
		"a":                      {4, 202, 250, 15818},
		"acme":                   {2, 160, 872, 2208},
		"tenant-42":              {4, 200, 200, 11464},
		"ünï":                    {3, 199, 567, 4039},
		strings.Repeat("k", 200): {4, 54, 126, 14134},
	} {
		for i, count := range counts {
			if got := shard.Of(key, count); got != want[i] {
				t.Errorf("Of(%.20q, %d) = %d, want %d", key, count, got, want[i])
			}
		}
	}

	if shard.Of("a", 0) != 0 || shard.Of("a", -1) != 0 {
		t.Error("a count below 1 does not give 0")
	}
}

func TestOfSpreadsSimilarKeys(t *testing.T) {
	counts := make([]int, 64)
	for i := range 64_000 {
		counts[shard.Of(fmt.Sprint("tenant-", i), len(counts))]++
	}

	if slices.Min(counts) < 850 || slices.Max(counts) > 1150 {
		t.Errorf("keys by shard: %v", counts)
	}
}

func TestInvalidSets(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		node := s.Node("alpha")
		for _, test := range []struct {
			set  *shard.Set
			want string
		}{
			{node.Shards("a", shard.MaxCount+1), "16385 shards; want 1 to 16384"},
			{node.Shards("a", 0), "0 shards"},
			{node.Shards("a", -1), "-1 shards"},
			{node.Shards("", 1), "the name"},
			{node.Shards("a\n", 1), "the name"},
			{node.Shards("\xff", 1), "the name"},
			{node.Shards(strings.Repeat("a", 129), 1), "the name"},
			{node.Shards("a", 1, nil), "an option is nil"},
			{node.Shards("a", 1, shard.Weight(0)), "a weight of 0"},
			{node.Shards("a", 1, shard.Weight(shard.MaxWeight+1)), "a weight of 1001"},
			{node.Shards("a", 1, shard.DrainTimeout(0)), "a drain timeout"},
			{node.Shards("a", 1, shard.DrainTimeout(25*time.Hour)), "a drain timeout"},
			{node.Shards("a", 1, shard.MaxMoves(0)), "0 moves"},
			{node.Shards("a", 1, shard.HandlerOptions(nil)), "a handler option is nil"},
		} {
			_, ownerErr := test.set.Owner("key")
			_, statusErr := test.set.Status()
			_, callErr := test.set.Call(t.Context(), "key", nil)

			for _, err := range []error{test.set.Run(t.Context(), echo), ownerErr, statusErr, callErr} {
				if !errors.Is(err, shard.ErrInvalid) || kith.OutcomeOf(err) != kith.NotDone || !strings.Contains(err.Error(), test.want) {
					t.Errorf("got %v, want %q", err, test.want)
				}
			}
		}

		if err := node.Shards("a", 1).Run(t.Context(), nil); !errors.Is(err, shard.ErrInvalid) {
			t.Errorf("without a function: %v", err)
		}
	})
}

func TestPlanMustFitIntoAValue(t *testing.T) {
	withService(t, 1, 1024, func(t *testing.T, s *service) {
		if err := s.Node("alpha").SetLimits(t.Context(), kith.Limits{ValueBytes: 4096}); err != nil {
			t.Fatal(err)
		}

		if err := s.set("alpha").Run(t.Context(), echo); !errors.Is(err, kv.ErrTooLarge) || !strings.Contains(err.Error(), "value_bytes") {
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestSetsAreSeparate(t *testing.T) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		node := s.Node("alpha")
		names := []string{"a", "a/0", "a/1", strings.Repeat("ü", 64)}
		for i, name := range names {
			s.wg.Go(func() { node.Shards(name, i+1).Run(t.Context(), echo) })
		}

		for i, name := range names {
			if _, err := node.Shards(name, i+1).Call(within(t, time.Minute), "key", nil); err != nil {
				t.Error(err)
			}
		}
		if sets, err := node.ShardSets(); err != nil || len(sets) != len(names) {
			t.Errorf("%+v, error %v", sets, err)
		}
	})
}

func TestRebalanceKeepsTheHistoryOfKeys(t *testing.T) {
	withService(t, 3, 64, func(t *testing.T, s *service) {
		node := s.Node("bravo")
		if err := node.SetLimits(t.Context(), kith.Limits{HistoryEvents: 8}); err != nil {
			t.Fatal(err)
		}
		seen, _ := node.KV().Set(t.Context(), "key", []byte("first"))
		node.KV().Set(t.Context(), "key", []byte("second"))

		s.runAll(echo)
		s.Kill("alpha")
		s.awaitBalanced(2)

		for change, err := range node.KV().Watch(t.Context(), "", seen) {
			if err != nil || change.Kind != kv.Written || string(change.Value) != "second" {
				t.Errorf("got %v, error %v", change.Kind, err)
			}
			break
		}
	})
}
