package queue

import "github.com/kith-go/kith/internal/raft/state"

// Fence identifies a slot for kv.IfHeld by name and token, for callers that have no handle of it.
type Fence struct {
	kind, name   string
	token, first uint64
}

// LockFence returns the fence of the holder of a lock or semaphore.
func LockFence(name string, token uint64) Fence {
	return Fence{kind: "lock", name: name, token: token}
}

// GroupFence returns the fence of a member that must be among the first of its group. If first is
// 0, the member must be the leader.
func GroupFence(name string, token, first uint64) Fence {
	return Fence{kind: "group", name: name, token: token, first: max(first, 1)}
}

// ShardFence returns the fence of the owner of a shard.
func ShardFence(set string, index int, token uint64) Fence {
	return LockFence(state.ShardLock(set, index), token)
}

// Fence implements kv.Holder.
func (f Fence) Fence() (kind, name string, token, first uint64) {
	return f.kind, f.name, f.token, f.first
}
