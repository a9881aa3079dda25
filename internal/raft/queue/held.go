package queue

import (
	"context"

	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// MemberOf returns the slot whose context ctx is derived from. It returns nil if there is no such
// slot in this group.
func MemberOf(ctx context.Context, group string) *Slot {
	s, _ := ctx.Value(slotKey{}).(*Slot)
	if s == nil || s.name.kind != statepb.QueueName_GROUP || s.name.name != group {
		return nil
	}
	return s
}

// heldContext is the result of Held.
type heldContext struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Held returns a context that ends when the slot is given up or lost, before another slot can take
// its position (S11). Unlike [Slot.Context], it outlasts a request to stop, such as a revocation
// (S13).
func (s *Slot) Held() context.Context {
	ctx, cancel := leasectx.WithCancelCause(s.lease)

	s.watch.mu.Lock()
	defer s.watch.mu.Unlock()

	switch {
	case s.held != nil:
		cancel(nil)
		return s.held.ctx
	case s.leaving:
		cancel(ErrLost)
	}
	s.held = &heldContext{ctx, cancel}
	return ctx
}

// endHeld ends the result of Held. watch.mu is held.
func (s *Slot) endHeld() {
	if s.held != nil {
		s.held.cancel(ErrLost)
	}
}
