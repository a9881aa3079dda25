package main

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/api/httpwire"
)

// inputValue reads a value from standard input, up to the limit value_bytes of the cluster.
func (a *app) inputValue(ctx context.Context, c *client.Client) ([]byte, error) {
	value, err := a.input(ctx, "the value", httpwire.MaxRaisedValue)
	if err != nil || len(value) <= client.MaxValue {
		return value, err
	}

	limits, err := c.Limits(ctx)
	if err == nil && uint64(len(value)) > limits.ValueBytes {
		err = fmt.Errorf("the value on %s has more than %d bytes; kith limits value_bytes=SIZE raises the limit", stdinName, limits.ValueBytes)
	}
	return value, err
}
