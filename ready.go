package kith

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/kith-go/kith/internal/node/doctor"
	"github.com/kith-go/kith/internal/outcome"
)

// ErrNotReady is returned by [Node.CheckReady] if the node does not keep up, or does not meet a
// condition of the program. The text says why.
var ErrNotReady = errors.New("kith: not ready")

// RequireForReady adds a condition to [Node.CheckReady], and so to /readyz: the node is ready only
// while check returns nil. name says in errors which part of the program is not ready. remove takes
// the condition away again. [Node.Ready] ignores conditions, so a program can wait for the cluster
// before it meets them. It panics if check is nil.
//
// check is called for each probe, in a goroutine of its own and never twice at the same time. It
// should return within milliseconds. One that panics, or has not returned when the probe ends,
// fails the probe. Close does not wait for it.
func (n *Node) RequireForReady(name string, check func() error) (remove func()) {
	if check == nil {
		panic("kith: RequireForReady " + name + ": check is nil")
	}
	return n.conditions.Add(name, check)
}

// CheckReady is the readiness probe, which /readyz serves. It returns nil if [Node.Ready] does, the
// node is neither stalled nor behind, its writes are not stuck, and all conditions of
// [Node.RequireForReady] are met. It writes nothing. It blocks until it has the result or ctx ends,
// so give ctx a deadline.
//
// Errors: those of Ready, and [ErrNotReady], which wraps the errors of the conditions.
func (n *Node) CheckReady(ctx context.Context) error {
	if raft := n.raft.Status(); n.running.Err() == nil && doctor.Impaired(&raft) {
		return notReady([]error{errors.New(raft.Problem)})
	}
	if stuck := n.stuckWrites.Problems(); n.running.Err() == nil && len(stuck) > 0 {
		return notReady([]error{errors.New(stuck[0])})
	}

	var checking sync.WaitGroup
	defer checking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var unmet []error
	checking.Go(func() { unmet = n.conditions.Unmet(ctx) })
	if err := n.Ready(ctx); err != nil {
		return err
	}

	checking.Wait()
	return notReady(unmet)
}

// watchWrites keeps n.stuckWrites up to date until the node begins to close.
func (n *Node) watchWrites() {
	n.stuckWrites.Watch(n.running, n.raft.Status, func(ctx context.Context, name string) doctor.Port {
		raft := n.raft.Status()
		return n.examiner(&raft).TryLarge(ctx, name)
	})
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
