package kith

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/outcome"
)

// ErrNotReady is returned by [Node.CheckReady] if the node does not keep up with the cluster, or
// does not meet a condition of the program. The text says why.
var ErrNotReady = errors.New("kith: not ready")

// RequireForReady adds a condition to [Node.CheckReady], and so to /readyz: the node is ready only
// while check returns nil. Errors use name to say which part of the program is not ready. Call
// remove to remove the condition. [Node.Ready] ignores conditions, so a program can wait for the
// cluster before it meets its conditions. RequireForReady panics if check is nil.
//
// check is called for each probe, in a goroutine of its own and never twice at the same time. It
// should return within milliseconds. The probe fails if check panics, or has not returned when the
// probe ends. Close does not wait for check. After a failure, check is also called every two
// seconds until it passes, and [Status].Findings has the failure meanwhile.
func (n *Node) RequireForReady(name string, check func() error) (remove func()) {
	if check == nil {
		panic("kith: RequireForReady " + name + ": check is nil")
	}
	return n.health.Conditions.Add(name, check)
}

// CheckReady is the readiness probe, which /readyz serves. It returns nil if [Node.Ready] returns
// nil, the node is neither stalled nor behind, its writes are not stuck, and all conditions of
// [Node.RequireForReady] are met. It writes nothing. It blocks until it has the result or ctx ends,
// so give ctx a deadline.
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
