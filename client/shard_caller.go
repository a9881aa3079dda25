package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/api/origin"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// ShardCaller calls the shards of one set. Pass it to shard.Do. It is safe for concurrent use.
type ShardCaller struct {
	c     *Client
	name  string
	index string // "" if the key selects the shard
}

// ShardCaller returns the caller of the set with this name.
func (c *Client) ShardCaller(name string) ShardCaller { return ShardCaller{c: c, name: name} }

// At returns a caller whose calls go to the shard with this index, whatever their key is.
func (s ShardCaller) At(index int) ShardCaller {
	s.index = strconv.Itoa(index)
	return s
}

// Call is [Client.CallShard].
func (s ShardCaller) Call(ctx context.Context, key string, body []byte, o CallOptions) (Reply, error) {
	return s.c.exchange(ctx, s.request(key, body, origin.Add(ctx, o.Header)), o)
}

// Send implements shard.Sender. Applications call shard.Do.
func (s ShardCaller) Send(ctx context.Context, attempt shard.Request) (transport.Message, error) {
	r := s.request(attempt.Key, attempt.Event, origin.Add(ctx, attempt.Header))
	r.query.Set("request-id", attempt.ID)
	if age := (journal.Request{First: attempt.First}).Age(); age > 0 {
		r.query.Set("age", age.String())
	}

	reply, err := s.c.exchange(ctx, r, CallOptions{})
	_, down := errors.AsType[*UnreachableError](err)
	if e, ok := errors.AsType[*outcome.Error](err); ok && !attempt.First.IsZero() && (down || errors.Is(err, outcome.ErrClosed)) {
		e.Err = fmt.Errorf("%w can be asked: %w", shard.ErrNoOwner, e.Err) // so Do waits for an agent to learn the outcome
	}
	return transport.Message{Peer: reply.Peer, Subject: attempt.Key, Header: reply.Header, Body: reply.Body}, err
}

func (s ShardCaller) request(key string, body []byte, header transport.Header) request {
	r := message("call shard", s.name, "/shards/", body, header)
	r.query.Set("key", key)
	if s.index != "" {
		r.query.Set("index", s.index)
	}
	return r
}
