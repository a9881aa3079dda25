package raftnode

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

// Snapshot returns a state that has all acknowledged writes. It blocks as Barrier does.
func (n *Node) Snapshot(ctx context.Context) (*state.Snapshot, error) {
	if err := n.Barrier(ctx); err != nil {
		return nil, err
	}

	r, err := n.Replica(ctx)
	if err != nil {
		return nil, err
	}
	return r.Snapshot(ctx)
}

// Limits returns the limits of the cluster. It blocks as Barrier does.
func (n *Node) Limits(ctx context.Context) (kithtype.Limits, error) {
	l, err := n.clusterLimits(ctx)
	return replica.PublicLimits(l), err
}

func (n *Node) clusterLimits(ctx context.Context) (l *statepb.Limits, err error) {
	if err := n.Barrier(ctx); err != nil {
		return nil, err
	}

	err = n.View(func(m *state.Machine) { l = m.Limits() })
	return l, err
}

// SetLimits replaces the limits of the cluster. It blocks as Propose does.
func (n *Node) SetLimits(ctx context.Context, l kithtype.Limits) error {
	const op = "set limits"
	current, err := n.clusterLimits(ctx)
	if err != nil {
		return outcome.With(op, "", err, outcome.NotDone)
	}

	limits := &statepb.Limits{
		StateBytes:    l.StateBytes,
		KeyBytes:      l.KeyBytes,
		ValueBytes:    l.ValueBytes,
		TxnOps:        l.TxnOps,
		HistoryEvents: l.HistoryEvents,
		HistoryBytes:  l.HistoryBytes,
		QueueSlots:    l.QueueSlots,
		Sessions:      l.Sessions,
		Events:        l.Events,

		// These are not part of Limits, and keep their values.
		Window:   current.Window,
		MinTtlMs: current.MinTtlMs,
		MaxTtlMs: current.MaxTtlMs,
	}
	command := &statepb.Command{
		Op: &statepb.Command_SetLimits{SetLimits: &statepb.SetLimits{Limits: limits}},
	}

	result, err := n.Propose(ctx, command)
	if err != nil {
		return outcome.With(op, "", err, outcome.Unknown)
	}
	if result.GetCode() != statepb.Result_OK {
		return outcome.With(op, "", fmt.Errorf("%w: %s", outcome.ErrInvalid, result.GetDetail()), outcome.NotDone)
	}
	return nil
}
