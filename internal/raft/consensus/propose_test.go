package consensus

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// The outcome of a canceled proposal is NotDone if it was never sent, else Unknown.
func TestProposeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLeader(t)
		defer closeMember(l.member)
		open := &statepb.Command{Op: &statepb.Command_OpenSession{OpenSession: &statepb.OpenSession{Member: 1, TtlMs: 10_000}}}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := l.Propose(canceled, open); outcome.Of(err) != outcome.NotDone || !errors.Is(err, context.Canceled) {
			t.Errorf("canceled before the call: %v", err)
		}
		l.acknowledge() // its registration as a proposer
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := l.Propose(ctx, open); outcome.Of(err) != outcome.Unknown || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("canceled after it was sent: %v", err)
		}
	})
}
