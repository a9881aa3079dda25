package drainer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/raft/draining"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// surveyShards reports whether each set of shards that a node works in also has a fit worker, and if
// so, names the shards that the node still owns. Planners give a drained node no shards even if no
// other worker is left, so the node may be marked as drained only while this holds.
func surveyShards(m *state.Machine, self string) (replaceable bool, owned []string) {
	isReplacement := func(s *state.Slot) bool {
		node, _ := m.SessionOwner(s.Session)
		_, drained := m.Get(state.DrainedPrefix + node)
		return node != self && !s.Revoked && !drained && draining.IsFit(m, node)
	}

	sessions := make(map[uint64]bool) // the node's own, and those of its clients
	for set := range m.Queues(statepb.QueueName_GROUP, state.ShardPrefix, "") {
		works := false
		for _, s := range set.Slots {
			if node, _ := m.SessionOwner(s.Session); node == self {
				works, sessions[s.Session] = true, true
			}
		}
		if works && !slices.ContainsFunc(set.Slots, isReplacement) {
			return false, nil
		}
	}

	counts := make(map[string]int)
	for session := range sessions {
		for q, s := range m.SessionSlots(session) {
			if q.Kind != statepb.QueueName_LOCK || q.Slots[0] != s || !strings.HasPrefix(q.Name, state.ShardPrefix) {
				continue
			}
			if set, _, ok := state.ShardOfLock(q.Name); ok && queue.Name(s.Member) == self {
				counts[set]++
			}
		}
	}

	for set, n := range counts {
		owned = append(owned, fmt.Sprintf("%s of %q", phrase.Count(n, "shard"), set))
	}
	return true, owned
}
