package kith

import (
	"fmt"

	"github.com/kith-go/kith/internal/base/phrase"
)

// awaited returns the work that the node's stop waits for, and false if no stop has begun.
func (n *Node) awaited() (work []string, stopping bool) {
	if !n.leaving.Load() {
		return n.duties.Awaited()
	}

	for _, set := range n.shards.Stats() {
		if set.Owned > 0 {
			work = append(work, fmt.Sprintf("%s of %q", phrase.Count(set.Owned, "shard"), set.Name))
		}
	}
	if work != nil { // Leave drains the shards first
		return work, true
	}

	if n.messages != nil {
		for _, subject := range n.messages.Running() {
			work = append(work, fmt.Sprintf("the handler of %q", subject))
		}
	}
	return append(work, n.queues.Functions().Working()...), true
}
