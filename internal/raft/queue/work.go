package queue

import (
	"context"
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/straggler"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// ReportTo makes m, and the managers that share its watches, report work that does not stop. Call it
// before the first slot is taken.
func (m *Manager) ReportTo(stragglers *straggler.Tracker) { m.watches.stragglers = stragglers }

// Stragglers returns the tracker of ReportTo, or nil.
func (m *Manager) Stragglers() *straggler.Tracker { return m.watches.stragglers }

// BeginFunction records that kith is calling one of the program's functions for this slot, and will
// give up the slot afterwards. If the function keeps running long after ctx has ended, the node
// reports it. Call returned once, when the function has returned. After [Manager.BeginStop], the
// slot's context ends at once.
func (s *Slot) BeginFunction(ctx context.Context) (returned func()) {
	s.function.Store(&ctx)
	if s.manager.stop.begun.Load() {
		s.cancel(outcome.ErrSessionEnded)
	}

	told := make(chan func(), 1)
	forget := context.AfterFunc(ctx, func() {
		defer close(told)
		if cause := context.Cause(ctx); cause != ErrLeft { // else the function has left by itself
			told <- s.manager.watches.stragglers.Add(s.describeWork(), cause)
		}
	})
	return func() {
		if forget() {
			return
		}
		if stopped, ok := <-told; ok {
			stopped()
		}
	}
}

func (s *Slot) hasFunction() bool { return s.function.Load() != nil }

// revoke asks the owner to give the slot up, and reports an owner that does not.
func (s *Slot) revoke() {
	s.cancel(ErrRevoked)
	if s.hasFunction() || strings.HasPrefix(s.name.name, state.ShardPrefix) {
		return // kith releases these slots when their functions return
	}

	s.watch.mu.Lock()
	defer s.watch.mu.Unlock()
	if !s.leaving && s.obeyed == nil {
		s.obeyed = s.manager.watches.stragglers.Add(s.describeWork(), ErrRevoked)
	}
}

// setLeaving notes that the owner has given the slot up, or has lost it. watch.mu is held.
func (s *Slot) setLeaving() {
	s.leaving = true
	s.endHeld()
	if s.obeyed != nil {
		s.obeyed()
	}
}

// describeWork names what the program does with the slot. All shards of a set have the same name.
func (s *Slot) describeWork() string {
	name, ofShards := strings.CutPrefix(s.name.name, state.ShardPrefix)
	isLock := s.name.kind == statepb.QueueName_LOCK

	switch {
	case ofShards && s.hasFunction() && isLock:
		return fmt.Sprintf("a shard of %q", name[:strings.LastIndexByte(name, '/')])
	case isLock:
		return fmt.Sprintf("the holder of lock %q", s.name.name)
	case s.hasFunction():
		return fmt.Sprintf("the leader of group %q", s.name.name)
	}
	return fmt.Sprintf("a member of group %q", s.name.name)
}
