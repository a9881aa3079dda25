package lock

import (
	"context"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
)

// Held is a lock that was acquired. Its methods are safe for concurrent use.
type Held struct {
	name string
	slot *queue.Slot
}

// Token returns the fencing token. It is higher than the token of every earlier holder.
func (h *Held) Token() uint64 { return h.slot.Token() }

// Context ends when the lock can no longer be relied on, before another holder can get the lock. Do
// the protected work with this context, and call Release even if the context has ended. The cause is
// ErrReleased, ErrRevoked, ErrLost, kith.ErrSessionEnded, kith.ErrClosed, or the reason why
// consensus has stopped on the node. The context has the values of Acquire's context.
//
// The context's Err and Done methods check the clock. If the session's deadline has passed, they
// end the context and all contexts derived from it. A derived context does not check the clock
// itself, so it can end late in a busy process or after a pause. Check this context before each
// step, or derive a new one for each step.
func (h *Held) Context() context.Context { return h.slot.Context() }

// Release ends the context and releases the lock. It blocks until that is committed, or until ctx
// or the node ends. If ctx or the node ends first, the outcome is Unknown, and releasing continues
// in the background until it succeeds or the session ends. If the lock was already lost, the error
// says why, and has the outcome NotDone. Further calls return the same result.
func (h *Held) Release(ctx context.Context) error {
	return outcome.With("release", h.name, h.slot.Leave(ctx), outcome.Unknown)
}

// Fence identifies the lock for kv.IfHeld.
func (h *Held) Fence() (kind, name string, token, first uint64) {
	if h == nil || h.slot == nil {
		return "", "", 0, 0
	}
	return "lock", h.name, h.slot.Token(), 0
}
