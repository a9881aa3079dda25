package client

import (
	"context"
	"strconv"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kv"
)

// AddOptions are the bounds, the lifetime and the conditions of [Client.Add]. The zero value has none.
type AddOptions struct {
	// AtMost, if not nil, refuses an increase to more than this sum.
	AtMost *int64
	// AtLeast, if not nil, refuses a decrease to less than this sum.
	AtLeast *int64
	// TTL, if not 0, is the time after which the key is deleted. It applies only if the key is new or
	// permanent.
	TTL time.Duration
	// IfRevision, if not 0, is the revision that the key must be at.
	IfRevision kv.Revision
	// IfAbsent means that the key must not exist.
	IfAbsent bool
}

// Add adds delta to the number in a key, as [kv.Store.Add] does. If the sum would pass a bound, the
// error contains a [*kv.BoundError].
//
// The client never repeats an Add whose outcome is unknown, because that could count twice. The error
// then matches [ErrUnknown].
func (c *Client) Add(ctx context.Context, key string, delta int64, o AddOptions) (kv.AddResult, error) {
	return c.add(ctx, o.add(key, delta))
}

func (o AddOptions) add(key string, delta int64) request {
	r := WriteOptions{IfRevision: o.IfRevision, IfAbsent: o.IfAbsent, TTL: o.TTL}.set(key, nil)
	r.op = "add"

	r.query.Set(httpwire.AddParameter, strconv.FormatInt(delta, 10))
	if o.AtMost != nil {
		r.query.Set(httpwire.AtMostParameter, strconv.FormatInt(*o.AtMost, 10))
	}
	if o.AtLeast != nil {
		r.query.Set(httpwire.AtLeastParameter, strconv.FormatInt(*o.AtLeast, 10))
	}
	return r
}

func (c *Client) add(ctx context.Context, r request) (kv.AddResult, error) {
	var result httpwire.AddResult
	if _, err := c.decode(ctx, r, &result); err != nil {
		return kv.AddResult{}, err
	}
	if result.Revision == 0 {
		return kv.AddResult{}, r.invalidReply(c, "it has no revision")
	}
	return result.Decode(), nil
}
