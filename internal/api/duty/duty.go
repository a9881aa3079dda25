// Package duty gives package forward access to node internals that the public API does not expose. A
// duty is the leadership of a group or the ownership of a shard.
package duty

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/raft/queue"
)

// ID names a duty.
type ID struct {
	Name         string // name of the group, or of the set of shards
	Count, Index int    // number of shards, and the shard's index; 0 for a group
}

// String describes the duty for errors.
func (id ID) String() string {
	if id.Count == 0 {
		return fmt.Sprintf("group %q", id.Name)
	}
	return fmt.Sprintf("shard %d of %q", id.Index, id.Name)
}

// Hold lets one server of requests follow a duty that this node has. It signals when the server must
// stop.
type Hold struct {
	ID    ID
	Token uint64

	// Context ends when running requests must stop, before another node can have the duty.
	Context context.Context
	// Moving is closed when an orderly move begins.
	Moving <-chan struct{}
	// Ready reports whether new requests may begin. The caller must also check Context and Moving.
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

// ShardKey is the key under which the Shard is stored in the context of a shard's function.
type ShardKey struct{}

// Shard is a shard that this node owns.
type Shard interface {
	// ID names the shard.
	ID() ID
	// Hold marks the shard as loaded. The shard does not finish draining until Release is called.
	Hold() Hold
}

// Hold returns the duty that ctx belongs to. It reports false unless that duty has the same Name and
// Count as id.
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
