package transport_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

// An attempt that was refused does not hide an earlier one that may have run.
func TestRetriedCallStaysUnknown(t *testing.T) {
	for name, options := range map[string][]transport.CallOption{
		"any node": {transport.Idempotent()},
		"leader":   {transport.Idempotent(), transport.LeaderOf("lead")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var calls atomic.Int32
				n := startNodes(t, "alpha", "bravo", "charlie")
				n.awaitHandlers(t, "f", func(context.Context, transport.Message) (transport.Message, error) {
					if calls.Add(1) == 1 {
						return transport.Message{}, outcome.AsUnknown(errors.New("no reply"))
					}
					return transport.Message{}, transport.ErrNoHandler
				}, "bravo", "charlie")

				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				reply, err := n["alpha"].Call(ctx, "f", nil, options...)
				if outcome.Of(err) != outcome.Unknown || errors.Is(err, transport.ErrNoHandler) {
					t.Errorf("the error is %v", err)
				}
				if calls.Load() < 2 || reply.Peer == "" {
					t.Errorf("%d attempts; the peer is %q", calls.Load(), reply.Peer)
				}
			})
		})
	}
}

// The outcome says what became of the request, whatever error a middleware returns.
func TestMiddlewareKeepsOutcome(t *testing.T) {
	refused := &outcome.Error{Err: errors.New("refused"), Outcome: outcome.NotDone}
	for _, tt := range []struct {
		name, subject string
		own           error
		want          outcome.Outcome
	}{
		{"after a reply", "replies", errors.New("bad signature"), outcome.Done},
		{"a refused second step", "replies", refused, outcome.Done},
		{"after an unknown outcome", "panics", errors.New("failed"), outcome.Unknown},
		{"after a refusal", "absent", errors.New("failed"), outcome.NotDone},
	} {
		t.Run(tt.name, func(t *testing.T) {
			replace := func(next transport.Caller) transport.Caller {
				return func(ctx context.Context, peer string, r transport.Message) (transport.Message, error) {
					_, _ = next(ctx, peer, r)
					return transport.Message{}, tt.own
				}
			}
			m, err := transport.New(transport.Config{
				Name:    "alpha",
				Engine:  messagenet.New(t).Engine("alpha"),
				Callers: []transport.CallerMiddleware{replace},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()

			nodes{"alpha": m}.handle(t, "alpha", "replies")
			err = m.Handle("panics", func(context.Context, transport.Message) (transport.Message, error) { panic("on purpose") })
			if err != nil {
				t.Fatal(err)
			}

			if _, err := m.Request(t.Context(), "alpha", tt.subject, nil); err == nil || outcome.Of(err) != tt.want {
				t.Errorf("the error is %v, want the outcome %v", err, tt.want)
			}
		})
	}
}

// A context is often canceled with the error of another call, whose outcome does not apply.
func TestOutcomeOfCauseIsIgnored(t *testing.T) {
	n := startNodes(t, "alpha")
	n.handle(t, "alpha", "f")
	cause := &outcome.Error{Err: errors.New("another call has failed"), Outcome: outcome.Done}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)

	_, called := n["alpha"].Call(ctx, "f", nil)
	_, opened := n["alpha"].OpenStream(ctx, "alpha", "f")
	for _, err := range []error{called, opened} {
		if outcome.Of(err) != outcome.NotDone || !errors.Is(err, cause) {
			t.Errorf("the error is %v, with the outcome %v", err, outcome.Of(err))
		}
	}
}
