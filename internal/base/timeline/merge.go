package timeline

import (
	"slices"
	"time"
)

// sameMoment is the maximum time between two nodes' independent observations of the same event,
// such as the failure of a peer.
const sameMoment = 10 * time.Second

// Merge combines the events of several nodes, oldest first. If several nodes noticed the same
// event, it appears once, with the earliest time and the most detailed cause.
func Merge(nodes ...[]Event) []Event {
	all := slices.Concat(nodes...)
	slices.SortStableFunc(all, func(a, b Event) int { return a.Time.Compare(b.Time) })
	type key struct {
		kind     Kind
		id, text string
	}
	merged, found := make([]Event, 0, len(all)), make(map[key]int, len(all))
	for _, e := range all {
		k := key{e.Kind, e.ID, e.Text}
		i, known := found[k]
		if known && !same(merged[i], e) {
			known = false
		}
		if !known {
			found[k] = len(merged)
			merged = append(merged, e)
			continue
		}
		into := &merged[i]
		into.Nodes = slices.Concat(into.Nodes, e.Nodes) // the slices belong to the logs
		if len(e.Cause) > len(into.Cause) {
			into.Cause = e.Cause
		}
	}
	for i := range merged {
		slices.Sort(merged[i].Nodes)
	}
	return merged
}

// same reports whether b is another node's observation of the event a. Both have the same kind, ID
// and text.
func same(a, b Event) bool {
	if a.ID != "" {
		return true
	}
	known := func(node string) bool { return slices.Contains(a.Nodes, node) }
	return b.Time.Sub(a.Time) < sameMoment && !slices.ContainsFunc(b.Nodes, known)
}
