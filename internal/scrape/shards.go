package scrape

import (
	"time"

	"github.com/kith-go/kith/shard"
)

// maxShardSets limits how many sets get metrics. The first sets by name get them. The limit is
// needed because clients choose the names.
const maxShardSets = 100

// shards sends the metrics of each set. Individual shards have no metrics.
func (o *output) shards(node Node) {
	sets, _ := node.ShardSets() // none while the node has no state
	for _, set := range sets[:min(len(sets), maxShardSets)] {
		o.shardSet(set)
	}

	stats := node.ShardStats()
	for _, s := range stats[:min(len(stats), maxShardSets)] {
		gauge(o, "kith_shards_owned", "Shards that this node owns.", s.Owned, "set", s.Name)
		gauge(o, "kith_shards_draining", "Shards that this node drains.", s.Draining, "set", s.Name)
		counter(o, "kith_shards_acquired_total", "Shards that this node has started.", s.Acquired, "set", s.Name)
		counter(o, "kith_shards_handed_over_total", "Shards that this node has drained and handed over.", s.Moves, "set", s.Name)
		counter(o, "kith_shards_lost_total", "Shards that this node has lost with its session, or that were revoked.", s.Lost, "set", s.Name)
		counter(o, "kith_shards_failures_total", "Errors and panics of the function of a shard on this node.", s.Failures, "set", s.Name)
	}
}

// shardSet sends the metrics that describe a set across the whole cluster.
func (o *output) shardSet(set shard.Status) {
	var unowned, moving, late, quarantined int
	var longestDrain time.Duration
	for _, s := range set.Shards {
		unowned += truth(s.Owner == "")
		moving += truth(s.Moving)
		late += truth(s.Loading > 0)
		quarantined += truth(s.Quarantine != "")
		longestDrain = max(longestDrain, s.Draining)
	}

	var failing, unreachable int
	for _, w := range set.Workers {
		failing += truth(w.Failing && !w.Drained)
		unreachable += truth(w.Unreachable && !w.Drained)
	}

	gauge(o, "kith_shards", "Shards of a set.", set.Count, "set", set.Name)
	gauge(o, "kith_shards_workers", "Workers of a set, on all nodes.", len(set.Workers), "set", set.Name)
	gauge(o, "kith_shards_failing_workers", "Workers of a set whose shards keep failing.", failing, "set", set.Name)
	gauge(o, "kith_shards_unreachable_workers", "Workers of a set that the others cannot call.", unreachable, "set", set.Name)
	gauge(o, "kith_shards_late", "Shards of a set that have been loading for longer than the time limit.", late, "set", set.Name)
	gauge(o, "kith_shards_quarantined", "Shards of a set that are in quarantine.", quarantined, "set", set.Name)
	gauge(o, "kith_shards_unowned", "Shards of a set that have no owner.", unowned, "set", set.Name)
	gauge(o, "kith_shards_moving", "Shards of a set that are to go to another worker.", moving, "set", set.Name)
	gauge(o, "kith_shards_longest_drain_seconds", "Longest time that a shard of a set has been draining.", longestDrain.Seconds(), "set", set.Name)
}
