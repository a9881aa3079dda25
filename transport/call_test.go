package transport_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/messagenet"
	"github.com/kith-go/kith/transport"
)

// A call that finds no node passes the middleware once, however long it has searched.
func TestMiddlewareSeesCallWithoutNode(t *testing.T) {
	errNoLeader := &outcome.Error{Err: transport.ErrUnreachable, Outcome: outcome.NotDone}
	for _, tt := range []struct {
		name    string
		options []transport.CallOption
		want    error
	}{
		{"no handler", nil, transport.ErrNoHandler},
		{"no leader", []transport.CallOption{transport.LeaderOf("db")}, transport.ErrUnreachable},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var seen []string
				record := func(next transport.Caller) transport.Caller {
					return func(ctx context.Context, peer string, r transport.Message) (transport.Message, error) {
						reply, err := next(ctx, peer, r)
						seen = append(seen, fmt.Sprintf("%s to %q: %v", r.Subject, peer, err))
						return reply, err
					}
				}
				m, err := transport.New(transport.Config{
					Name:    "alpha",
					Engine:  messagenet.New(t).Engine("alpha"),
					Callers: []transport.CallerMiddleware{record},
					Leader:  func(context.Context, string) (string, error) { return "", errNoLeader },
				})
				if err != nil {
					t.Fatal(err)
				}
				defer m.Close()

				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				_, err = m.Call(ctx, "f", nil, tt.options...)
				if !errors.Is(err, tt.want) || outcome.Of(err) != outcome.NotDone {
					t.Errorf("the error is %v", err)
				}
				if want := []string{fmt.Sprintf(`f to "": %v`, err)}; !slices.Equal(seen, want) {
					t.Errorf("the middleware saw %q, want %q", seen, want)
				}
			})
		})
	}
}

func TestCodeOf(t *testing.T) {
	plain := errors.New("failed")
	for _, tt := range []struct {
		err  error
		want string
	}{
		{nil, ""},
		{plain, ""},
		{fmt.Errorf("wrapped: %w", transport.Coded("full", plain)), "full"},
		{transport.Coded("line\nbreak", plain), ""},
		{&transport.RemoteError{Code: "panic"}, "panic"},
		{transport.Coded("outer", &transport.RemoteError{Code: "inner"}), "outer"},
	} {
		if got := transport.CodeOf(tt.err); got != tt.want {
			t.Errorf("CodeOf(%v) = %q, want %q", tt.err, got, tt.want)
		}
	}
}
