package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/shard"
)

const aboutShards = "shards"

const (
	// maxUnowned is how long after a plan its shards may be without an owner.
	maxUnowned = 5 * time.Second
	// maxDrain is the default of shard.DrainTimeout.
	maxDrain = 10 * time.Second
	// maxNamedShards is how many shards one finding names.
	maxNamedShards = 8
)

// DiagnoseShards names the shards that have no owner or do not drain. Without sets it returns
// nothing.
func DiagnoseShards(sets []shard.Status) []kithtype.Finding {
	if len(sets) == 0 {
		return nil
	}

	d, total := new(diagnosis), 0
	for _, set := range sets {
		d.unownedShards(set)
		d.stuckShards(set)
		total += set.Count
	}

	d.fine(aboutShards, "%s in %s, none stuck", phrase.Count(total, "shard"), phrase.Count(len(sets), "set"))
	return d.findings
}

// unownedShards adds the shards that no worker has taken, by the node that should have.
func (d *diagnosis) unownedShards(set shard.Status) {
	if set.PlanAge < maxUnowned {
		return
	}

	byNode := make(map[string][]int)
	for _, s := range set.Shards {
		if s.Owner == "" {
			byNode[s.Planned] = append(byNode[s.Planned], s.Index)
		}
	}

	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		remedy := fmt.Sprintf("%s is the planned owner; its log says whether the function or command fails", node)
		if node == "" {
			remedy = "there is no plan; all workers are leaving, or the first one hangs"
		}
		d.add(kithtype.LevelProblem, aboutShards, "no owner for %s of %q: %s (`kith shards` lists the workers)",
			nameShards(byNode[node]), set.Name, remedy)
	}
}

// stuckShards adds the shards that have been draining for too long, by their owner.
func (d *diagnosis) stuckShards(set shard.Status) {
	byNode, longest := make(map[string][]int), make(map[string]time.Duration)
	for _, s := range set.Shards {
		if s.Draining > maxDrain {
			byNode[s.Owner] = append(byNode[s.Owner], s.Index)
			longest[s.Owner] = max(longest[s.Owner], s.Draining)
		}
	}

	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		d.add(kithtype.LevelProblem, aboutShards,
			"%s does not drain %s of %q, for %v now, and calls wait: the function must return when Draining is closed; if it hangs, restart %s",
			node, nameShards(byNode[node]), set.Name, longest[node].Round(time.Second), node)
	}
}

// nameShards returns "shard 3", "shards 3 and 7", or the first ones and how many others there are.
func nameShards(indexes []int) string {
	var names []string
	for _, index := range indexes[:min(len(indexes), maxNamedShards)] {
		names = append(names, strconv.Itoa(index))
	}

	switch others := len(indexes) - len(names); {
	case len(names) == 1:
		return "shard " + names[0]
	case others > 0:
		return fmt.Sprintf("shards %s and %d more", strings.Join(names, ", "), others)
	}
	return "shards " + phrase.List(names)
}
