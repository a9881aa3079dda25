package journal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/base/lossless"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/transport"
)

// Handler answers a call whose body is an event, and which may arrive more than once.
type Handler func(ctx context.Context, r Request, call transport.Message) (transport.Message, error)

// errNoMachine is the error for a call with a request ID to a shard that serves no machine.
var errNoMachine = fmt.Errorf("%w: the owner cannot recognize a repeated request: its function must call Machine.Serve", outcome.ErrInvalid)

// errorCodes are the errors that reach the caller with their outcome. Only the code and the text of
// a handler's error pass through agents and messages. An entry whose field others is true matches
// all remaining errors with its outcome. A retry may succeed after those errors.
var errorCodes = []struct {
	code    string
	outcome outcome.Outcome
	kind    error
	others  bool
}{
	{"kith.invalid", outcome.NotDone, outcome.ErrInvalid, false},
	{"kith.too-large", outcome.NotDone, outcome.ErrTooLarge, false},
	{"kith.quota", outcome.NotDone, outcome.ErrQuota, false},
	{"kith.not-done", outcome.NotDone, transport.ErrNoHandler, true},
	{"kith.no-result", outcome.Done, ErrNoResult, false},
	{"kith.forgotten", outcome.Unknown, ErrForgotten, false},
	{"kith.unknown", outcome.Unknown, outcome.ErrUnknown, true},
}

// EncodeError converts an error of a journal to the form that a handler returns to a remote caller.
// It returns nil for nil.
func EncodeError(err error) error {
	e, ok := errors.AsType[*outcome.Error](err)
	if !ok {
		return err
	}

	sent := &transport.RemoteError{Text: e.Err.Error()}
	if e.Hint != "" {
		sent.Text += ": " + e.Hint
	}
	for _, c := range errorCodes {
		if c.outcome == e.Outcome && (c.others || errors.Is(err, c.kind)) {
			sent.Code = c.code
			break
		}
	}
	return sent
}

// DecodeError undoes EncodeError for the caller, and returns other errors as they are. The result
// has no code, so that a handler that passes it on does not claim the same outcome.
func DecodeError(err error) error {
	if sent, ok := errors.AsType[*transport.RemoteError](err); ok {
		for _, c := range errorCodes {
			if c.code == sent.Code {
				return &outcome.Error{Outcome: c.outcome, Err: &remoteError{c.kind, strings.TrimPrefix(sent.Text, c.code+": ")}}
			}
		}
	}
	return err
}

// remoteError has the owner's text, and matches kind.
type remoteError struct {
	kind error
	text string
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.kind }

// Handle is the Handler of a journal. It refuses an event with an unknown field, which decoding
// would drop.
func (j *Journal[State, Event]) Handle(ctx context.Context, r Request, call transport.Message) (transport.Message, error) {
	if read, ok := bytes.CutPrefix(call.Body, []byte(readMark)); ok {
		reply, err := j.answerRead(ctx, read)
		return transport.Message{Body: reply}, EncodeError(err)
	}

	var event Event
	if err := protect(func() error { return lossless.DecodeKnown(call.Body, &event) }); err != nil {
		return transport.Message{}, EncodeError(refused(fmt.Errorf("%w: the owner cannot decode the event: %w", outcome.ErrInvalid, err)))
	}

	r.KeyHash = KeyHash(call.Subject)
	result, err := j.Do(ctx, event, r)
	return transport.Message{Body: bytes.Clone(result)}, EncodeError(err)
}
