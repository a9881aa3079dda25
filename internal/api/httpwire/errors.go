package httpwire

import (
	"context"
	"errors"
	"net/http"

	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

// Reasons that the client turns into errors with structured details.
const (
	ReasonBound    = "bound"
	ReasonConflict = "conflict"
	ReasonHandler  = "handler"
	ReasonTimeout  = "timeout"
)

var (
	// ErrInvalidReply means that a reply does not come from the kith API.
	ErrInvalidReply = errors.New("did not answer as a kith agent does")
	// ErrTimeout means that the client's timeout has passed.
	ErrTimeout = errors.New("timed out")
	// ErrStale means that the agent cannot confirm that it has all committed changes.
	ErrStale = errors.New("the agent's state may be stale")
	// ErrNoSessions means that the handler runs behind a server that does not report the end of
	// connections, so it keeps no sessions.
	ErrNoSessions = errors.New("this server keeps no sessions for clients; use httpapi.Serve")
	// ErrLimit means that a session asks for a lock again, with another limit.
	ErrLimit = errors.New("kith: the session waits for the lock, or holds it, with another limit")
)

// Problem is the body of every error reply. If others hold a requested lock, the reply also names
// the holder.
type Problem struct {
	Error   string `json:"error"`
	Reason  string `json:"reason,omitempty"`
	Outcome string `json:"outcome,omitempty"`
	Code    string `json:"code,omitempty"` // of a handler's error

	Counter *Counter `json:"counter,omitempty"` // with ReasonBound
}

// ReplyErrors are the errors that both sides know, each with the reason and the HTTP status
// that it is sent as. The first match counts. After 429 and 503 a later attempt may succeed.
var ReplyErrors = []struct {
	Err    error
	Reason string
	Code   int
}{
	{shard.ErrNoWorkers, "no workers", http.StatusNotFound},
	{shard.ErrNoOwner, "no owner", http.StatusServiceUnavailable},
	{shard.ErrForgotten, "forgotten", http.StatusConflict},
	{shard.ErrCount, "count", http.StatusConflict},

	{jobstore.ErrNotFound, "no such job", http.StatusNotFound},
	{jobstore.ErrExists, "job exists", http.StatusConflict},
	{jobstore.ErrEnded, "job ended", http.StatusConflict},
	{jobstore.ErrFull, "queue full", http.StatusTooManyRequests},

	{transport.ErrNoPeer, "no such peer", http.StatusNotFound},
	{transport.ErrNoHandler, "no handler", http.StatusNotFound},
	{transport.ErrHandled, "handled", http.StatusConflict},
	{transport.ErrPeerRestarted, "peer restarted", http.StatusBadGateway},
	{transport.ErrUnreachable, "unreachable", http.StatusBadGateway},
	{transport.ErrTimedOut, "timed out", http.StatusRequestTimeout},
	{transport.ErrSubject, "invalid subject", http.StatusBadRequest},
	{outcome.ErrNoMessages, "no messages", http.StatusNotImplemented},

	{kv.ErrInvalid, "invalid", http.StatusBadRequest},
	{kv.ErrTooLarge, "too large", http.StatusRequestEntityTooLarge},
	{kv.ErrNotHeld, "fenced", http.StatusPreconditionFailed},
	{kv.ErrQuota, "quota", http.StatusInsufficientStorage},
	{lock.ErrFull, "full", http.StatusTooManyRequests},
	{queue.ErrTaken, "taken", http.StatusConflict},
	{lock.ErrRevoked, "revoked", http.StatusConflict},
	{lock.ErrLost, "not held", http.StatusConflict},
	{lock.ErrHeld, "held", http.StatusLocked},
	{ErrLimit, "limit", http.StatusConflict},

	{outcome.ErrOverloaded, "overloaded", http.StatusTooManyRequests},
	{outcome.ErrNoQuorum, "no quorum", http.StatusServiceUnavailable},
	{outcome.ErrNotMember, "not a member", http.StatusServiceUnavailable},
	{outcome.ErrStateLost, "state lost", http.StatusServiceUnavailable},
	{outcome.ErrRemoved, "removed", http.StatusServiceUnavailable},
	{outcome.ErrSessionEnded, "session ended", http.StatusServiceUnavailable},
	{outcome.ErrClosed, "closed", http.StatusServiceUnavailable},
	{ErrNoSessions, "no sessions", http.StatusNotImplemented},
	{ErrTimeout, ReasonTimeout, http.StatusRequestTimeout},
	{context.DeadlineExceeded, "no quorum", http.StatusServiceUnavailable},
}

// DecodeError returns the error that a reason stands for, nil if this release does not know it.
func DecodeError(reason string) error {
	if reason == ReasonTimeout {
		return context.DeadlineExceeded // the client's own deadline
	}

	for _, known := range ReplyErrors {
		if known.Reason == reason {
			return known.Err
		}
	}
	return nil
}
