package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/transport"
)

// Reasons that the client turns into errors with more than a text.
const (
	reasonConflict = "conflict"
	reasonHandler  = "handler"
	reasonTimeout  = "timeout"
)

var (
	// errTimeout: the time that the client has set is up.
	errTimeout = errors.New("timed out")
	// errShutdown is the cause with which [Serve] ends requests that wait.
	errShutdown = errors.New("the server is shutting down")
	// errNoSessions: the handler runs behind a server that does not report the end of
	// connections, so it keeps no sessions.
	errNoSessions = errors.New("this server keeps no sessions for clients; use httpapi.Serve")
)

// replyErrors are the errors that both sides know, each with the reason and the HTTP status
// that it is sent as. The first match counts. After 429 and 503 a later attempt may succeed.
var replyErrors = []struct {
	err    error
	reason string
	code   int
}{
	{transport.ErrNoPeer, "no such peer", http.StatusNotFound},
	{transport.ErrNoHandler, "no handler", http.StatusNotFound},
	{transport.ErrHandled, "handled", http.StatusConflict},
	{transport.ErrPeerRestarted, "peer restarted", http.StatusBadGateway},
	{transport.ErrUnreachable, "unreachable", http.StatusBadGateway},
	{transport.ErrTimedOut, "timed out", http.StatusRequestTimeout},
	{transport.ErrSubject, "invalid subject", http.StatusBadRequest},
	{kith.ErrNoMessages, "no messages", http.StatusNotImplemented},

	{kv.ErrInvalid, "invalid", http.StatusBadRequest},
	{kv.ErrTooLarge, "too large", http.StatusRequestEntityTooLarge},
	{kv.ErrQuota, "quota", http.StatusInsufficientStorage},
	{lock.ErrFull, "full", http.StatusTooManyRequests},
	{queue.ErrTaken, "taken", http.StatusConflict},
	{lock.ErrRevoked, "revoked", http.StatusConflict},
	{lock.ErrLost, "not held", http.StatusConflict},
	{ErrHeld, "held", http.StatusLocked},
	{ErrLimit, "limit", http.StatusConflict},

	{kith.ErrOverloaded, "overloaded", http.StatusTooManyRequests},
	{kith.ErrNoQuorum, "no quorum", http.StatusServiceUnavailable},
	{kith.ErrNotMember, "not a member", http.StatusServiceUnavailable},
	{kith.ErrStateLost, "state lost", http.StatusServiceUnavailable},
	{kith.ErrRemoved, "removed", http.StatusServiceUnavailable},
	{kith.ErrSessionEnded, "session ended", http.StatusServiceUnavailable},
	{kith.ErrClosed, "closed", http.StatusServiceUnavailable},
	{errNoSessions, "no sessions", http.StatusNotImplemented},
	{errTimeout, reasonTimeout, http.StatusRequestTimeout},
	{context.DeadlineExceeded, "no quorum", http.StatusServiceUnavailable},
}

// problem is the body of every error reply.
type problem struct {
	Error   string `json:"error"`
	Reason  string `json:"reason,omitempty"`
	Outcome string `json:"outcome,omitempty"`
	Code    string `json:"code,omitempty"`   // of a handler's error
	Holder  *Slot  `json:"holder,omitempty"` // of a lock that others hold
}

// statusError is an error with an HTTP status of its own.
type statusError struct {
	code int
	error
}

func (e *statusError) Unwrap() error { return e.error }

// refuse returns the error of a request that does not reach the node.
func refuse(code int, format string, args ...any) error {
	return &statusError{code, notDone(fmt.Errorf(format, args...))}
}

// invalid returns the error of a request that makes no sense.
func invalid(format string, args ...any) error {
	return notDone(fmt.Errorf("%w: %w", kv.ErrInvalid, fmt.Errorf(format, args...)))
}

func notDone(err error) error { return &outcome.Error{Outcome: outcome.NotDone, Err: err} }

// fail answers r with err.
func (h *Handler) fail(w http.ResponseWriter, r *http.Request, err error) {
	protect(w)
	code, p := encodeError(err)
	if conflict, ok := errors.AsType[*kv.ConflictError](err); ok {
		setRevision(w, conflict.Actual)
	}
	switch code {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="kith"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	h.log.Debug("http request failed", "remote", r.RemoteAddr, "method", r.Method, "path", r.URL.Path, "code", code, "error", err)
	writeJSON(w, code, p)
}

// encodeError returns the status and the body of the reply for err.
func encodeError(err error) (code int, p problem) {
	code, p = http.StatusInternalServerError, problem{Error: errorText(err), Outcome: outcome.Of(err).String()}
	for _, known := range replyErrors {
		if errors.Is(err, known.err) {
			code, p.Reason = known.code, known.reason
			break
		}
	}
	if _, ok := errors.AsType[*kv.ConflictError](err); ok {
		code, p.Reason = http.StatusPreconditionFailed, reasonConflict
	}
	if _, ok := errors.AsType[*queue.LimitError](err); ok {
		code, p.Reason = http.StatusConflict, "limit"
	}
	if held, ok := errors.AsType[*HeldError](err); ok {
		p.Holder = &held.Holder
	}
	if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
		code, p.Reason, p.Error, p.Code = http.StatusInternalServerError, reasonHandler, remote.Text, remote.Code
	}
	if e, ok := errors.AsType[*statusError](err); ok {
		code = e.code
	}
	if outcome.Of(err) == outcome.Unknown {
		code = http.StatusGatewayTimeout // whatever the reason, a retry is not safe
	}
	return code, p
}

// errorText returns the text of err without the operation and the outcome, which a reply has in other fields.
func errorText(err error) string {
	e, ok := errors.AsType[*outcome.Error](err)
	if !ok {
		return strings.TrimPrefix(err.Error(), "kith: ")
	}
	text := strings.TrimPrefix(strings.TrimPrefix(e.Err.Error(), "kv: "), "kith: ")
	if e.Hint != "" {
		text += ": " + e.Hint
	}
	return text
}

// decodeError returns the error that a reply stands for, nil if this release does not know it.
func decodeError(p problem) error {
	if p.Reason == reasonTimeout {
		return context.DeadlineExceeded // the client's own
	}
	for _, known := range replyErrors {
		if known.reason == p.Reason {
			return known.err
		}
	}
	return nil
}
