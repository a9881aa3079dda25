package kith_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A replica gets no traffic before it has loaded its cache: until then /readyz fails.
func ExampleNode_RequireForReady() {
	node := startSolo()
	defer node.Leave(context.Background())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	var loaded atomic.Bool
	node.RequireForReady("cache", func() error {
		if !loaded.Load() {
			return errors.New("still loading")
		}
		return nil
	})

	fmt.Println(node.CheckReady(ctx)) // this is what /readyz answers
	loaded.Store(true)
	fmt.Println(node.CheckReady(ctx))
	// Output:
	// check readiness: kith: not ready: cache: still loading (not done)
	// <nil>
}
