package transport

import (
	"context"
	"maps"
)

// ShardKey is the header in which middleware finds the key of a call by key, on both sides; see
// package shard. The key need not be UTF-8. The header is not sent, and the shard's handler does not
// get it. Middleware must not change or remove it.
const ShardKey = "shard-key"

// Shards describes a handler whose requests are addressed to shards. Only package shard creates such
// a handler; applications call Shard.Handle.
type Shards struct {
	// Count is the number of shards, at least 1.
	Count int
	// Index returns the shard that the body of a request is for, 0 if it is malformed. It must not
	// block, and the result must not be negative.
	Index func(body []byte) int
	// Admit runs before all middleware. It either refuses a request with [ErrNoHandler], which no
	// statistic counts, or passes its key and the caller's body to next.
	Admit func(ctx context.Context, request Message, next KeyHandler) (Message, error)
}

// KeyHandler is a [Handler] for a call by key.
type KeyHandler func(ctx context.Context, key string, request Message) (Message, error)

// ForShards marks a handler as serving a set of shards. One shard then cannot use up the handler's
// [Concurrency] or [Queue]. Applications call Shard.Handle.
func ForShards(s Shards) HandleOption { return func(o *handleOptions) { o.shards = &s } }

// admit returns the handler that admits requests, and passes them to h. The header ShardKey costs
// two allocations, so it is added only if showKey is set.
func (s *Shards) admit(h Handler, showKey bool) Handler {
	next := func(ctx context.Context, key string, request Message) (Message, error) {
		if showKey {
			request.Header = withKey(request.Header, key)
		}
		return h(ctx, request)
	}
	return func(ctx context.Context, request Message) (Message, error) { return s.Admit(ctx, request, next) }
}

// withKey returns a copy of h with the header ShardKey.
func withKey(h Header, key string) Header {
	out := make(Header, len(h)+1)
	maps.Copy(out, h)
	out[ShardKey] = key
	return out
}

// withoutKey returns h without the header ShardKey, or nil if h has no other header. It does not
// change h.
func withoutKey(h Header) Header {
	if _, ok := h[ShardKey]; !ok {
		return h
	}
	if len(h) == 1 {
		return nil
	}

	out := maps.Clone(h)
	delete(out, ShardKey)
	return out
}

// hideKey returns a handler that passes requests to h without the header ShardKey.
func hideKey(h Handler) Handler {
	return func(ctx context.Context, request Message) (Message, error) {
		request.Header = withoutKey(request.Header)
		return h(ctx, request)
	}
}

// KeyCall is a call by key. Only package shard makes such calls; applications call Set.Call.
type KeyCall struct {
	// Owner is the node that is expected to run the call, "" if there is none yet.
	Owner string
	// Subject is the set's subject.
	Subject string
	// Key and Body are the key and the body that the caller has passed.
	Key  string
	Body []byte
}

// CallByKey passes a call through the caller middleware, once, and then to send. The function send
// makes as many attempts as it needs with [Messenger.Attempt]. If send fails, CallByKey counts one
// failed request for the Peer of the result. CallByKey blocks until the middleware and send have
// returned. Applications call Set.Call.
func (m *Messenger) CallByKey(ctx context.Context, call KeyCall, send Handler, opts ...CallOption) (Message, error) {
	request := Message{Subject: call.Subject, Header: applyOptions(opts).header, Body: call.Body}
	if len(m.config.Callers) == 0 {
		return m.countFailure(send(ctx, request))
	}

	request.Header = withKey(request.Header, call.Key)
	return m.intercept(ctx, call.Owner, request, func(ctx context.Context, _ string, request Message) (Message, error) {
		return m.countFailure(hideKey(send)(ctx, request))
	})
}

// Attempt is [Messenger.Request] with [FailFast], for [Messenger.CallByKey]: no middleware sees it,
// and its failure is not counted. Applications call Request.
func (m *Messenger) Attempt(ctx context.Context, peer string, request Message) (Message, error) {
	reply, err := m.roundTrip(ctx, peer, request, sendOptions{failFast: true})
	return reply, requestError(peer, request.Subject, err)
}
