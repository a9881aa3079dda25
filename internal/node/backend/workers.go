package backend

import (
	"context"
	"slices"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
)

// HasWorker reports whether a session has joined a set of shards.
func (s State) HasWorker(set string, session uint64) (joined bool, err error) {
	err = s.replica.View(func(m *state.Machine) {
		group, _ := m.Queue(Group, state.ShardPrefix+set)
		joined = slices.ContainsFunc(group.Slots, func(s *state.Slot) bool { return s.Session == session })
	})
	return joined, err
}

// ForRemoteHolder returns a context for slots whose holder is in another process, and so keeps its
// deadline itself.
func ForRemoteHolder(ctx context.Context) context.Context { return queue.ForRemoteHolder(ctx) }
