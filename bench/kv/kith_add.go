//go:build !baseline

package main

import "context"

// add implements adder. The releases that serve as a baseline have no Add.
func (c kithConn) add(ctx context.Context, key string) error {
	_, err := c.store.Add(ctx, key, 1)
	return err
}
