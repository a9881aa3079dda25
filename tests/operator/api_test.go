package operator_test

import (
	"context"
	"fmt"

	"github.com/kith-go/kith"
)

// This file has all calls that release 0.3.0 lacks. Replace it to run the test on that release.

// forbidBootstrap is --no-bootstrap.
func forbidBootstrap(*kith.Config) {}

// leave is an orderly stop. In release 0.3.0 it panics if the node is closed meanwhile.
func leave(ctx context.Context, node *kith.Node) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return node.Leave(ctx)
}

// retire is an orderly stop with --retire-on-stop.
func retire(ctx context.Context, node *kith.Node) error {
	name := node.Name()
	if err := node.EditPeers(ctx, listEdit{remove: []string{name}}.apply); err != nil {
		return err
	}
	return leave(ctx, node)
}

// readyz is GET /readyz: nil means that the next node may be stopped.
func readyz(ctx context.Context, node *kith.Node) error {
	return node.Ready(ctx)
}
