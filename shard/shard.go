package shard

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/transport"
)

// Shard is a shard that this node owns, for one call of the function of [Set.Run]. Its methods are
// safe for concurrent use, and do not block.
type Shard struct {
	// Every call uses these fields, so they are kept together in one cache line.
	mu      sync.Mutex // guards the next four fields
	handler transport.Handler
	running int             // the number of running calls
	closed  bool            // new calls are refused
	horizon origin.Stamp    // see package origin
	ctx     context.Context // a child of the slot's context

	index int
	lock  string
	slot  *queue.Slot
	wake  func() // makes the worker look at this shard

	set        *Set
	journal    journal.Guard
	standstill journal.Standstill // set before the function runs

	cancel   context.CancelCauseFunc
	calls    context.Context // a child of ctx, for handlers
	endCalls context.CancelCauseFunc

	started        atomic.Bool // the function has called Handle or Draining, or has returned
	signaled       atomic.Bool // the function has called Handle or Draining
	onTrial        atomic.Bool // calls wait, because the function is likely to fail at once
	draining       chan struct{}
	signalDraining func()
	closing        chan struct{} // closed when calls are refused; nil unless the shard serves HTTP; guarded by mu
	idle           chan struct{} // closed when calls are refused and none is running

	// done is closed when the function has returned and the shard is idle.
	done   chan struct{}
	failed atomic.Pointer[error] // the function's error; see failure
}

// newShard returns a shard whose context is a child of parent.
func newShard(parent context.Context, index int, lock string, slot *queue.Slot, wake func()) *Shard {
	s := &Shard{
		index:    index,
		lock:     lock,
		slot:     slot,
		wake:     wake,
		draining: make(chan struct{}),
		idle:     make(chan struct{}),
		done:     make(chan struct{}),
	}
	s.ctx, s.cancel = leasectx.WithCancelCause(context.WithValue(parent, duty.ShardKey{}, shardDuty{s}))
	s.calls, s.endCalls = leasectx.WithCancelCause(s.ctx)
	s.signalDraining = sync.OnceFunc(func() { close(s.draining) })

	context.AfterFunc(s.ctx, func() {
		s.refuseCalls()
		s.signalDraining()
		wake()
	})
	return s
}

// Index returns the number of the shard, from 0 to count-1.
func (s *Shard) Index() int { return s.index }

// Token returns the fencing token. It is higher than the token of every earlier owner of this shard.
func (s *Shard) Token() uint64 { return s.slot.Token() }

// Fence identifies the shard for kv.IfHeld.
func (s *Shard) Fence() (kind, name string, token, first uint64) {
	if s == nil || s.slot == nil {
		return "", "", 0, 0
	}
	return "lock", s.lock, s.slot.Token(), 0
}

// Draining returns a channel that is closed when the function should finish and return. By then
// new calls are refused, and running ones have returned. The shard stays owned until the function
// has returned or its context has ended, so a last write under kv.IfHeld works.
//
// The channel is also closed when the shard is lost. In that case the context has already ended, and
// handlers may still be running.
func (s *Shard) Draining() <-chan struct{} {
	s.signal()
	if s.ctx.Err() != nil { // the context's AfterFunc also does this, but may still be waiting for a CPU
		s.refuseCalls()
		s.signalDraining()
	}
	return s.draining
}

// Handle sets the handler of [Set.Call] for the keys of this shard. Calls wait until there is one.
// The subject of a request is its key. Calls run concurrently. Their contexts end as the contexts of
// other handlers do, and also when the shard is lost. A second Handle replaces the handler.
//
// A handler that calls other shards must pass its context to those calls. The other shards then
// answer even while they drain.
func (s *Shard) Handle(h transport.Handler) {
	s.mu.Lock()
	s.handler = h
	s.mu.Unlock()

	s.signal()
}

func (s *Shard) hasHandler() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.handler != nil || s.closing != nil
}

func (s *Shard) signal() {
	if !s.signaled.Load() {
		s.signaled.Store(true)
		s.setStarted()
	}
}

func (s *Shard) setStarted() {
	if !s.started.Load() && s.started.CompareAndSwap(false, true) {
		s.wake()
	}
}

// beginCall returns the handler for a call, or the reason why the shard refuses the call. If it
// returns a handler, the caller must call endCall.
func (s *Shard) beginCall(stamp origin.Stamp) (transport.Handler, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.ctx.Err() != nil && !s.closed:
		return nil, errNotOwned
	case s.closed && (stamp == 0 || stamp > s.horizon || s.running == 0 || s.calls.Err() != nil):
		return nil, errDraining
	case s.handler == nil || s.onTrial.Load():
		return nil, errNotHandled
	}

	s.running++
	s.horizon = max(s.horizon, stamp)
	return s.handler, nil
}

// newStamp returns the stamp for an outgoing call of a handler whose incoming request has no stamp.
func (s *Shard) newStamp() origin.Stamp {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.closed {
		s.horizon = max(s.horizon, origin.Now())
	}
	return s.horizon
}

func (s *Shard) endCall() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.running--
	s.checkIdle()
}

// refuseCalls begins to drain.
func (s *Shard) refuseCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.closed {
		s.closed, s.horizon = true, max(s.horizon, origin.Now())
		if s.closing != nil {
			close(s.closing)
		}
		s.checkIdle()
	}
}

// checkIdle signals the end of the last call. mu is held.
func (s *Shard) checkIdle() {
	if s.closed && s.running == 0 {
		close(s.idle)
		s.signalDraining()
	}
}
