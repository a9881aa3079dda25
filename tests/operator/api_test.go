package operator_test

import (
	"context"

	"github.com/kith-go/kith"
)

// forbidBootstrap is --no-bootstrap.
func forbidBootstrap(cfg *kith.Config) { cfg.NoBootstrap = true }

// leave is an orderly stop. A crash may close the node meanwhile.
func leave(ctx context.Context, node *kith.Node) error { return node.Leave(ctx) }

// retire is an orderly stop with --retire-on-stop.
func retire(ctx context.Context, node *kith.Node) error { return node.Retire(ctx) }

// readyz is GET /readyz: nil means that the next node may be stopped.
func readyz(ctx context.Context, node *kith.Node) error { return node.Ready(ctx) }
