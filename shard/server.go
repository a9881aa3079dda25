package shard

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/transport"
)

// Refusals of calls. They match transport.ErrNoHandler, which tells the caller that nothing ran.
var (
	errNotOwned   = fmt.Errorf("%w: it does not run the shard", transport.ErrNoHandler)
	errDraining   = fmt.Errorf("%w: it drains the shard", transport.ErrNoHandler)
	errNotHandled = fmt.Errorf("%w: its function has not called Handle", transport.ErrNoHandler)
)

// server passes calls to the shards that the workers of one set have on this node.
type server struct {
	workers, count int // guarded by Manager.mu

	// See Stats.
	owned, draining                 atomic.Int64
	acquired, moves, lost, failures atomic.Uint64

	mu     sync.RWMutex // guards shards
	shards map[address]*Shard
}

// address identifies a shard. It has the count, so that a caller with another one reaches none.
type address struct{ count, index int }

func newServer() *server { return &server{shards: make(map[address]*Shard)} }

func (s *server) add(a address, shard *Shard) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.shards[a] = shard
}

func (s *server) remove(a address, shard *Shard) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.shards[a] == shard { // otherwise it was lost, and another worker of this node has it
		delete(s.shards, a)
	}
}

// serve is the handler of the set's subject.
func (s *server) serve(ctx context.Context, request transport.Message) (transport.Message, error) {
	to, key, body, err := decodeCall(request.Body)
	if err != nil {
		return transport.Message{}, err
	}

	s.mu.RLock()
	shard := s.shards[to]
	s.mu.RUnlock()
	if shard == nil {
		return transport.Message{}, errNotOwned
	}

	handler, err := shard.beginCall()
	if err != nil {
		return transport.Message{}, err
	}
	defer shard.endCall()

	call := &callContext{Context: ctx, shard: shard.calls}
	defer call.end()

	request.Subject, request.Body = key, body
	reply, err := handler(call, request)
	if err != nil && shard.calls.Err() != nil { // it may have been interrupted
		err = outcome.AsUnknown(err)
	}
	return reply, err
}

// callContext is the context of a request that also ends with the calls of a shard. It creates a
// standard context only when that is needed: most handlers look at neither Done nor Value.
type callContext struct {
	context.Context
	shard context.Context

	mu     sync.Mutex // guards the fields below
	ended  bool
	inner  context.Context // nil until it is needed
	cancel context.CancelCauseFunc
	stop   func() bool
}

// Done implements context.Context.
func (c *callContext) Done() <-chan struct{} { return c.standard().Done() }

// Value implements context.Context.
func (c *callContext) Value(key any) any { return c.standard().Value(key) }

// Err implements context.Context.
func (c *callContext) Err() error {
	if c.Context.Err() == nil && c.shard.Err() == nil {
		return nil
	}
	return c.standard().Err()
}

func (c *callContext) standard() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.inner == nil {
		c.inner, c.cancel = context.WithCancelCause(c.Context)
		if !c.ended {
			c.stop = context.AfterFunc(c.shard, func() { c.cancel(context.Cause(c.shard)) })
		}
	}

	if c.shard.Err() != nil { // AfterFunc may not have run yet
		c.cancel(context.Cause(c.shard))
	}
	return c.inner
}

// end detaches the context from the shard. The request's context ends next.
func (c *callContext) end() {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.ended = true
	if c.stop != nil {
		c.stop()
	}
}
