// Package drain has the time limits of a stop. It also lets the servers around a node use its drain
// timeout: their Node interfaces are public, and so cannot gain a method.
package drain

import (
	"context"
	"time"
)

// DefaultTimeout is how long work in progress may continue after a stop, unless it is configured.
const DefaultTimeout = 2 * time.Second

// Node is a *kith.Node, or a substitute for one.
type Node interface {
	Context() context.Context
}

// Timeout returns the result of the node's method DrainTimeout, or DefaultTimeout without one.
func Timeout(node Node) time.Duration {
	if n, ok := node.(interface{ DrainTimeout() time.Duration }); ok {
		return n.DrainTimeout()
	}
	return DefaultTimeout
}
