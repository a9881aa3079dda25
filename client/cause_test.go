package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/iotest"

	"github.com/kith-go/kith/internal/base/outcome"
)

// cutReply answers with the status 200, and calls itself before the body can be read.
type cutReply func()

func (cancel cutReply) RoundTrip(*http.Request) (*http.Response, error) {
	cancel()
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(iotest.ErrReader(context.Canceled))}, nil
}

// An errgroup ends its context with the error of another call, whose outcome says nothing about this one.
func TestCauseDoesNotSetTheOutcome(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	other := &outcome.Error{Op: "lock", Outcome: outcome.NotDone, Err: ErrHeld}

	c, err := New("127.0.0.1:1", "", WithTransport(cutReply(func() { cancel(other) })))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Call(ctx, "pay", nil, CallOptions{}); OutcomeOf(err) != outcome.Unknown || !errors.Is(err, ErrHeld) {
		t.Errorf("a call that has run returns %v", err)
	}
}
