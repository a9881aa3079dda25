package client

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// checkBodySize refuses a body that is too large. An agent would close the connection, and then the
// outcome would be unknown. For a value larger than MaxValue, checkBodySize asks for the limit of
// the cluster.
func (c *Client) checkBodySize(ctx context.Context, r request) error {
	limit, source := r.maxBody, ""
	if limit == 0 {
		if len(r.body) <= MaxValue {
			return nil
		}

		limits, err := c.Limits(ctx)
		if err != nil {
			return outcome.With(r.op, r.name, err, outcome.NotDone)
		}
		limit, source = int(limits.ValueBytes), " (value_bytes)"
	}

	if len(r.body) > limit {
		err := fmt.Errorf("%w: %d bytes, the limit is %d%s", kv.ErrTooLarge, len(r.body), limit, source)
		return r.fail(err, outcome.NotDone)
	}
	return nil
}
