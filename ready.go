package kith

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
)

// ErrNotReady is returned by [Node.CheckReady] if the node does not keep up with the cluster, or
// does not meet a condition of the program. The text says why.
var ErrNotReady = errors.New("kith: not ready")

// RequireForReady adds a condition to [Node.CheckReady], and so to /readyz: the node is ready only
// while check() returns nil. The argument name appears in errors, to say which part of the program
// is not ready. The returned function removes the condition. [Node.Ready] ignores conditions, so a
// program can wait for the cluster before it meets its conditions. RequireForReady panics if check
// is nil.
//
// Each readiness probe calls check() in a separate goroutine, but two calls never overlap. A call
// should return within milliseconds. The probe fails if the call panics, or is still running when
// the probe ends. Close does not wait for the call. After a failure, the node also calls check()
// every two seconds until check() returns nil. Meanwhile, [Status].Findings shows the failure.
func (n *Node) RequireForReady(name string, check func() error) (remove func()) {
	if check == nil {
		panic("kith: RequireForReady " + name + ": check is nil")
	}
	return n.health.Conditions.Add(name, check)
}

// CheckReady is the readiness probe, which /readyz serves. It writes nothing. It blocks until it
// has the result or ctx ends, so give ctx a deadline. It returns nil if all of these are true:
//
//   - [Node.Ready] returns nil.
//   - The node is neither stalled nor behind, and its writes are not stuck.
//   - All conditions of [Node.RequireForReady] are met.
//
// The check includes a linearizable read. If a busy program delays this node or a voter by 100 ms
// or more, that read can outlast the probe's time-out. The node then reads in the background
// instead. CheckReady uses the result of the last such read, as long as the node has a leader and
// the next read is not overdue.
//
// CheckReady fails as Ready does, or with [ErrNotReady], which wraps the errors of the conditions.
// Once [Node.Leave] has begun, the error is [ErrClosed].
func (n *Node) CheckReady(ctx context.Context) error {
	n.duties.Probed.Store(true)
	return n.checkReady(ctx)
}

// checkReady is CheckReady for the node's own use, which is no sign of a load balancer.
func (n *Node) checkReady(ctx context.Context) error {
	if n.leaving.Load() && n.ctx.Err() == nil {
		return &outcome.Error{Op: "check readiness", Outcome: NotDone, Err: ErrClosed, Hint: "this node is leaving; ask another one"}
	}

	reasons, err := n.health.CheckReady(ctx, n.Ready)
	if err != nil {
		return err
	}
	return notReady(reasons)
}

// notReady returns the error of CheckReady for these reasons, nil if there is none.
func notReady(reasons []error) error {
	if len(reasons) == 0 {
		return nil
	}

	err := fmt.Errorf("%w: %w", ErrNotReady, reasons[0])
	for _, reason := range reasons[1:] {
		err = fmt.Errorf("%w; %w", err, reason)
	}
	return &outcome.Error{Op: "check readiness", Outcome: NotDone, Err: err}
}
