package kith

import (
	"context"
	"log/slog"

	"github.com/kith-go/kith/transport"
)

// passLate is middleware that registers each handler call with n.lateCalls once a stop has begun.
// Leave pauses n.lateCalls to hold new calls back while it ends the node's session.
func (n *Node) passLate(next transport.Handler) transport.Handler {
	return func(ctx context.Context, m transport.Message) (transport.Message, error) {
		if n.lateCalls.Begun() {
			ctx = n.lateCalls.Enter(ctx)
			defer n.lateCalls.Exit()
		}
		return next(ctx, m)
	}
}

// drainMessages finishes the one-way messages that have arrived during the stop.
func (n *Node) drainMessages(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.DrainTimeout())
	defer cancel()

	if n.messages.Drain(ctx); ctx.Err() != nil {
		n.logWork(slog.LevelWarn, "leaving before all messages are handled", nil)
	}
}

// logUnhandled logs how many one-way messages the stop has lost. failedBefore is the number of
// messages that had already failed when the stop began. The message port must be closed.
func (n *Node) logUnhandled(failedBefore int64) {
	if lost := n.messages.OneWayStats().Unhandled - failedBefore; lost > 0 {
		n.log.Warn("accepted messages were not handled during the stop", "messages", lost,
			"remedy", "keep handlers and their consumers running until Leave returns, and outside Lead; if they are slow, raise DrainTimeout")
	}
}

// endLateSession ends the final session, which handlers may have opened for messages that arrived
// during the stop.
func (n *Node) endLateSession(ctx context.Context) {
	if !n.lateCalls.Used() {
		return
	}

	grace, cancel := context.WithTimeout(ctx, n.sessionGrace())
	defer cancel()
	n.queues.StopLate().Wait(grace)
	n.raft.EndSession(ctx)
}
