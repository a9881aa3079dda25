package shard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/transport"
)

// Refusals of calls. They match transport.ErrNoHandler, so the caller knows that no handler has run.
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

	// table holds the shards of the last worker that has joined, and of all other workers with the
	// same count. Workers with a different count have lost their sessions by then.
	table atomic.Pointer[table]

	hangs    journal.Hangs
	reporter journal.Reporter
	batcher  batcher
	loads    nodeLoads
	meter    *usage.Meter
}

// table has the shards that run on this node, by index.
type table []atomic.Pointer[Shard]

// address identifies a shard. It includes the count, so that a caller with a different count reaches
// no shard.
type address struct{ count, index int }

// tableFor returns the table for a worker that has joined with this count.
func (s *server) tableFor(count int) table {
	for {
		current := s.table.Load()
		if current != nil && len(*current) == count {
			return *current
		}

		fresh := make(table, count)
		s.table.CompareAndSwap(current, &fresh)
	}
}

// find returns the shard at an address, nil if this node does not run it.
func (s *server) find(a address) *Shard {
	if t := s.table.Load(); t != nil && len(*t) == a.count && a.index < a.count {
		return (*t)[a.index].Load()
	}
	return nil
}

// register makes s the handler of the set's subject, until Unhandle.
func (s *server) register(set *Set) error {
	shards := transport.ForShards(transport.Shards{Count: set.count, Index: indexOfCall, Admit: s.admit})
	return set.manager.messages.Handle(set.group, serve, append(slices.Clip(set.handlerOptions), shards)...)
}

// admit passes a call on to the middleware, and so to serve, if a shard accepts it.
func (s *server) admit(ctx context.Context, request transport.Message, next transport.KeyHandler) (transport.Message, error) {
	to, key, body, err := decodeCall(request.Body)
	var once journal.Request
	if err == nil && to.count&hasRequestID != 0 {
		to.count &^= hasRequestID
		once, body, err = decodeRequest(body)
	}
	if err != nil {
		return transport.Message{}, err
	}

	stamp, header := origin.Take(request.Header)
	if stamp == origin.Load {
		stamp = 0
		s.loads.need(to)
	}

	shard := s.find(to)
	if shard == nil {
		return transport.Message{}, errNotOwned
	}

	s.meter.Shards.Sample(strings.TrimPrefix(shard.lock, state.ShardPrefix), len(body))

	handler, err := shard.beginCall(stamp)
	if err != nil {
		return transport.Message{}, err
	}
	defer shard.endCall()
	if once.ID != "" {
		handler = shard.journal.Handler(shard.standstill.Deduct(once))
	}

	call := &callContext{Context: ctx, shard: shard, key: key, handler: handler, stamp: stamp}
	defer call.end()

	request.Header, request.Body = header, body
	return next(call, key, request)
}

// serve passes an admitted call to the handler of its shard.
func serve(ctx context.Context, request transport.Message) (transport.Message, error) {
	call, ok := ctx.Value(callKey{}).(*callContext)
	if !ok {
		return transport.Message{}, errors.New("a middleware has replaced the context of a call by key: derive one from it")
	}

	request.Subject = call.key
	reply, err := call.handler(ctx, request)
	if err != nil && call.shard.calls.Err() != nil { // the handler may have been interrupted
		err = outcome.AsUnknown(err)
	}
	return reply, err
}

// callKey is the context key for the *callContext that a context is derived from.
type callKey struct{}

// callContext ends when either the request's context or the shard's context for calls ends. It
// creates a standard context only when that is needed: most handlers look at neither Done nor Value.
type callContext struct {
	context.Context
	shard   *Shard
	key     string
	handler transport.Handler
	stamp   origin.Stamp // the request's stamp

	mu     sync.Mutex // guards the fields below
	ended  bool
	merged *mergedContext // nil until it is needed
}

type mergedContext struct {
	context.Context
	cancel context.CancelCauseFunc
	detach func() bool // detaches the context from the shard; nil if the call had ended
}

// Done implements context.Context.
func (c *callContext) Done() <-chan struct{} { return c.standard().Done() }

// Value implements context.Context.
func (c *callContext) Value(key any) any {
	switch key.(type) {
	case callKey:
		return c
	case origin.Key:
		return c.origin()
	}
	return c.standard().Value(key)
}

// origin returns the stamp for the calls that the handler makes. Work that outlasts the handler has
// no stamp.
func (c *callContext) origin() origin.Stamp {
	c.mu.Lock()
	ended := c.ended
	c.mu.Unlock()

	switch {
	case ended:
		return 0
	case c.stamp != 0:
		return c.stamp
	}
	return c.shard.newStamp()
}

// Err implements context.Context.
func (c *callContext) Err() error {
	if c.Context.Err() == nil && c.shard.calls.Err() == nil {
		return nil
	}
	return c.standard().Err()
}

func (c *callContext) standard() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()

	calls := c.shard.calls
	if c.merged == nil {
		ctx, cancel := context.WithCancelCause(c.Context)
		c.merged = &mergedContext{Context: ctx, cancel: cancel}
		if !c.ended {
			c.merged.detach = context.AfterFunc(calls, func() { cancel(context.Cause(calls)) })
		}
	}

	if calls.Err() != nil { // AfterFunc may not have run yet
		c.merged.cancel(context.Cause(calls))
	}
	return c.merged.Context
}

// end detaches the context from the shard. The request's context ends next.
func (c *callContext) end() {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.ended = true
	if c.merged != nil {
		c.merged.detach()
	}
}
