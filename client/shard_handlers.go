package client

import (
	"context"
	"sync"

	"github.com/kith-go/kith/transport"
)

// ShardHandlers lets the function of each shard set its own handler when it has loaded its state, as
// shard.Shard.Handle does on a node. Pass Serve as [ShardOptions.Handler]. The zero value is ready.
// It is safe for concurrent use.
type ShardHandlers struct {
	mu     sync.Mutex // guards shards, and the handlers in it
	shards map[*Shard]*shardHandler
}

type shardHandler struct {
	handler transport.Handler
	ready   chan struct{} // closed when handler is not nil any more
}

// Handle sets the handler of a shard, until the shard ends. A second Handle replaces it, and nil is
// ignored. Handle does not block.
func (h *ShardHandlers) Handle(s *Shard, handler transport.Handler) {
	if handler == nil {
		return
	}
	entry := h.of(s)

	h.mu.Lock()
	defer h.mu.Unlock()

	if entry.handler == nil {
		close(entry.ready)
	}
	entry.handler = handler
}

// Serve calls the handler of a shard. It waits until there is one, or until ctx ends.
func (h *ShardHandlers) Serve(ctx context.Context, s *Shard, request transport.Message) (transport.Message, error) {
	entry := h.of(s)
	select {
	case <-entry.ready:
	case <-ctx.Done():
		return transport.Message{}, context.Cause(ctx)
	}

	h.mu.Lock()
	handler := entry.handler
	h.mu.Unlock()

	return handler(ctx, request)
}

// of returns the entry of a shard, which it adds if necessary.
func (h *ShardHandlers) of(s *Shard) *shardHandler {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.shards == nil {
		h.shards = make(map[*Shard]*shardHandler)
	}
	if h.shards[s] == nil {
		h.shards[s] = &shardHandler{ready: make(chan struct{})}
		context.AfterFunc(s.ctx, func() { h.forget(s) })
	}
	return h.shards[s]
}

func (h *ShardHandlers) forget(s *Shard) {
	h.mu.Lock()
	defer h.mu.Unlock()

	delete(h.shards, s)
}
