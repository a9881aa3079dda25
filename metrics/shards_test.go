package metrics_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/shard"
)

func (fakeNode) ShardSets() ([]shard.Status, error) {
	return []shard.Status{{
		Name:    "tenants",
		Count:   3,
		Workers: []shard.Worker{{Failing: true}, {Failing: true, Unreachable: true}},
		Shards:  []shard.Info{{Owner: "alpha", Loading: time.Minute}, {Owner: "alpha", Moving: true, Draining: 4 * time.Second}, {}},
	}}, nil
}

func (fakeNode) ShardStats() []shard.Stats {
	return []shard.Stats{{Name: "tenants", Owned: 2, Draining: 1, Acquired: 20, Moves: 7, Lost: 6, Failures: 5}}
}

func TestShardValues(t *testing.T) {
	text := scrape(fakeNode{})
	for name, value := range map[string]string{
		"":                       "3",
		"_workers":               "2",
		"_failing_workers":       "2",
		"_unreachable_workers":   "1",
		"_late":                  "1",
		"_unowned":               "1",
		"_moving":                "1",
		"_longest_drain_seconds": "4",
		"_owned":                 "2",
		"_draining":              "1",
		"_acquired_total":        "20",
		"_handed_over_total":     "7",
		"_lost_total":            "6",
		"_failures_total":        "5",
	} {
		if want := "\nkith_shards" + name + `{set="tenants"} ` + value + "\n"; !strings.Contains(text, want) {
			t.Errorf("missing: %s", want)
		}
	}
}

func TestShardsOfRealNode(t *testing.T) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	node, err := kith.Start(t.Context(), kith.Config{Standalone: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()

	running.Go(func() {
		node.Shards("tenants", 4).Run(t.Context(), func(context.Context, *shard.Shard) error { return nil })
	})

	wait.Until(t, "the metrics have the shards", func() bool {
		text := scrape(node)
		return strings.Contains(text, `kith_shards_owned{set="tenants"} 4`) && strings.Contains(text, `kith_shards_unowned{set="tenants"} 0`)
	})
}
