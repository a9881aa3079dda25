package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
)

var (
	// ErrNoPeer means that no peer of that name is listed. Nothing was sent.
	ErrNoPeer = errors.New("kith: no such peer")
	// ErrUnreachable means that there is no connection to the peer and nothing was sent
	// or, if the outcome is unknown, that the connection broke before the reply.
	ErrUnreachable = outcome.ErrUnreachable
	// ErrNoHandler means that the peer has no handler for the subject. Nothing ran.
	ErrNoHandler = errors.New("kith: no handler for this subject")
	// ErrPeerRestarted means that the peer's process was replaced by another one before
	// it replied. The outcome is unknown.
	ErrPeerRestarted = errors.New("kith: peer restarted")
	// ErrTimedOut means that the context's deadline passed. The error also matches
	// context.DeadlineExceeded. The outcome says whether the request was sent.
	ErrTimedOut = errors.New("kith: timed out")
	// ErrTooLarge means that a message exceeds the size limit. If it is the reply, the
	// handler has run and the outcome is done.
	ErrTooLarge = outcome.ErrTooLarge
	// ErrOverloaded means that a limit on concurrent work is reached, on this node or on the peer.
	// Nothing ran.
	ErrOverloaded = outcome.ErrOverloaded
	// ErrClosed means that this messenger was closed. Requests in flight may have run.
	ErrClosed = outcome.ErrClosed
	// ErrSubject means that a subject or topic is empty, too long, not UTF-8, or contains control
	// characters, or that a handler's subject begins with "kith.".
	ErrSubject = errors.New("kith: invalid subject")
	// ErrHandled means that the subject already has a handler.
	ErrHandled = errors.New("kith: subject already has a handler")
	// ErrStopped means that the other side of a stream closed it and reads no more.
	ErrStopped = errors.New("kith: stream closed by the other side")
)

// RemoteError is the error that the peer's handler returned.
type RemoteError struct {
	// Code is for programs: the code given with Coded, "panic" if the handler panicked, "timeout" if its TimeLimit has
	// passed, otherwise "error".
	Code string
	// Text is the text of the handler's error.
	Text string
}

// Error returns the text, preceded by the code unless that is "error".
func (e *RemoteError) Error() string {
	if e.Code == codeError || e.Code == "" {
		return e.Text
	}
	return e.Code + ": " + e.Text
}

const (
	codeError = "error"
	codePanic = "panic"
	// codeTimeout means that the handler's TimeLimit has passed.
	codeTimeout = "timeout"
)

// Coded attaches a code to an error that a handler returns. The caller finds it in RemoteError.Code.
// Apart from the code, only the text of err is sent.
func Coded(code string, err error) error { return &codedError{code, err} }

type codedError struct {
	code string
	err  error
}

func (e *codedError) Error() string { return e.err.Error() }
func (e *codedError) Unwrap() error { return e.err }

// CodeOf returns the code that err has from [Coded] or from a [*RemoteError], and "" if it has none.
// Middleware can use it to get the code of a handler's error.
func CodeOf(err error) string {
	if e, ok := errors.AsType[*codedError](err); ok && checkSubject(e.code, false) == nil {
		return e.code
	}
	if e, ok := errors.AsType[*RemoteError](err); ok && checkSubject(e.Code, false) == nil {
		return e.Code // also in a handler that forwards another peer's error
	}
	return ""
}

// encodeError returns the code and the text that are sent for a handler's error.
func encodeError(err error) (code string, text []byte) {
	return cmp.Or(CodeOf(err), codeError), truncate(err.Error())
}

// refusal reports whether a handler has returned ErrNoHandler because it did not run the request,
// and returns the reason. An *outcome.Error is not a refusal, because it comes from a call that the
// handler itself has made.
func refusal(err error) (reason []byte, ok bool) {
	if _, called := errors.AsType[*outcome.Error](err); called || !errors.Is(err, ErrNoHandler) {
		return nil, false
	}
	return truncate(strings.TrimPrefix(strings.TrimPrefix(err.Error(), ErrNoHandler.Error()), ": ")), true
}

// truncate limits the text of errors that are sent.
func truncate(text string) []byte { return []byte(text[:min(len(text), 4<<10)]) }

// decodeError returns the error that a peer sent instead of a reply.
func decodeError(h head, text []byte) error {
	e := &outcome.Error{Outcome: outcome.NotDone, Hint: string(text)}
	switch s := status(h.value); s {
	case statusHandler:
		return &outcome.Error{Err: &RemoteError{Code: string(h.subject), Text: string(text)}, Outcome: outcome.Done}
	case statusUnknown:
		return &outcome.Error{Err: &RemoteError{Code: string(h.subject), Text: string(text)}, Outcome: outcome.Unknown}
	case statusPanic:
		return &outcome.Error{Err: &RemoteError{Code: codePanic, Text: string(text)}, Outcome: outcome.Unknown}
	case statusNoHandler:
		e.Err = ErrNoHandler
	case statusOverloaded:
		e.Err = ErrOverloaded
	case statusExpired:
		e.Err = &timedOutError{context.DeadlineExceeded}
	case statusGaveUp:
		e.Err, e.Outcome = &timedOutError{context.DeadlineExceeded}, outcome.Unknown
	case statusTooLarge:
		e.Err, e.Outcome = ErrTooLarge, outcome.Done
	case statusClosing:
		e.Err = ErrUnreachable
	default:
		e.Err, e.Outcome = fmt.Errorf("kith: the peer replied with unknown status %d", s), outcome.Unknown
	}
	return e
}

// notDone returns err with the outcome NotDone and a hint.
func notDone(err error, format string, args ...any) error {
	return &outcome.Error{Err: err, Outcome: outcome.NotDone, Hint: fmt.Sprintf(format, args...)}
}

// withOutcome gives err an outcome unless it has one.
func withOutcome(err error, o outcome.Outcome) error {
	if _, ok := errors.AsType[*outcome.Error](err); ok || err == nil {
		return err
	}
	return &outcome.Error{Err: err, Outcome: o}
}

// contextError returns the error of a call whose context has ended.
func contextError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return &timedOutError{context.Cause(ctx)}
	}
	return context.Cause(ctx)
}

// canceled is contextError with an outcome. It hides the outcome of the context's cause, because
// that outcome belongs to another call.
func canceled(ctx context.Context, o outcome.Outcome) error {
	return &outcome.Error{Err: contextError(ctx), Outcome: o}
}

// timedOutError is ErrTimedOut with the cause of a context.
type timedOutError struct{ cause error }

func (e *timedOutError) Error() string {
	if e.cause == context.DeadlineExceeded {
		return ErrTimedOut.Error()
	}
	return ErrTimedOut.Error() + ": " + e.cause.Error()
}

func (e *timedOutError) Unwrap() []error {
	return []error{ErrTimedOut, context.DeadlineExceeded, e.cause}
}

// RefusedError is the cause of a connection that one side has refused during the handshake.
type RefusedError struct {
	// Text is the reason that the refusing side gave.
	Text string
}

// Error returns the reason.
func (e *RefusedError) Error() string { return "kith: connection refused: " + e.Text }
