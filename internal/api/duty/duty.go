// Package duty has what package forward needs from a node beyond its API. A duty is the lead of a
// group or the ownership of a shard.
package duty

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/raft/queue"
)

// ID names a duty.
type ID struct {
	Name         string // of the group or the set
	Count, Index int    // of the shard; 0 for a group
}

// String describes the duty for errors.
func (id ID) String() string {
	if id.Count == 0 {
		return fmt.Sprintf("group %q", id.Name)
	}
	return fmt.Sprintf("shard %d of %q", id.Index, id.Name)
}

// Hold is a duty of this node, for one server of requests.
type Hold struct {
	ID    ID
	Token uint64

	// Context ends when running requests must stop, before another node can have the duty.
	Context context.Context
	// Moving is closed when an orderly move begins.
	Moving <-chan struct{}
	// Ready reports whether requests may begin, apart from the two fields above.
	Ready func() bool
	// Stamp returns the stamp for a handler's calls to shards.
	Stamp func() origin.Stamp
	// Release reports that the last request has ended. Call it once.
	Release func()
	// Drained is closed when a shard has no more work. It is nil for a group.
	Drained <-chan struct{}
	// Owned ends when the function of a shard has returned, or is out of time. It is nil for a group.
	Owned context.Context
}

// ShardKey finds the Shard in the context of a shard's function.
type ShardKey struct{}

// Shard is a shard that this node owns.
type Shard interface {
	// ID names the shard.
	ID() ID
	// Hold marks the shard as loaded. It does not finish draining before the Release.
	Hold() Hold
}

// Hold returns the duty that ctx belongs to. It reports false unless that has the name and the
// count of id.
func (h *Host) Hold(ctx context.Context, id ID) (Hold, bool) {
	if id.Count != 0 {
		s, ok := ctx.Value(ShardKey{}).(Shard)
		if !ok || s.ID().Name != id.Name || s.ID().Count != id.Count {
			return Hold{}, false
		}
		return s.Hold(), true
	}

	slot := queue.MemberOf(ctx, id.Name)
	if slot == nil {
		return Hold{}, false
	}

	h.leaders.Add(1)
	return Hold{
		ID:      id,
		Token:   slot.Token(),
		Context: slot.Held(),
		Moving:  h.stopping.Done(),
		Ready:   func() bool { return slot.IsAmong(1) },
		Stamp:   func() origin.Stamp { return 0 },
		Release: func() { h.leaders.Add(-1) },
	}, true
}
