package client

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/lock"
)

// Errors that the agent's node returns. They are the values of the same names in package kith,
// which documents when each occurs.
var (
	// ErrUnknown matches every error whose outcome is [kithtype.Unknown].
	ErrUnknown = outcome.ErrUnknown
	// ErrNoQuorum means that no leader, or no majority of the voters, answered in time.
	ErrNoQuorum = outcome.ErrNoQuorum
	// ErrNotMember means that the cluster's peers list does not have the agent's node.
	ErrNotMember = outcome.ErrNotMember
	// ErrStateLost means that the agent's node cannot use its state directory.
	ErrStateLost = outcome.ErrStateLost
	// ErrRemoved means that the agent's node was removed from the cluster.
	ErrRemoved = outcome.ErrRemoved
	// ErrOverloaded means that the agent or this client had too many calls in progress, and the
	// call could not wait any longer. Nothing was changed.
	ErrOverloaded = outcome.ErrOverloaded
	// ErrSessionEnded means that the session that the call belongs to has ended.
	ErrSessionEnded = outcome.ErrSessionEnded
	// ErrClosed means that the agent is shutting down, or that the [Session] was closed.
	ErrClosed = outcome.ErrClosed
	// ErrNoMessages means that the agent's node carries no messages. Nothing was sent.
	ErrNoMessages = outcome.ErrNoMessages
)

// Causes with which the context of a [Held] or [Member] ends. If the session ends, the context has
// the session's cause instead.
var (
	// ErrReleased is the cause after Release or Leave.
	ErrReleased = lock.ErrReleased
	// ErrRevoked is the cause after the holder was asked to release the lock. Others do not get the
	// lock before it was released or the session has ended (docs/design/safety.md, S13).
	ErrRevoked = lock.ErrRevoked
	// ErrLost is the cause if the slot no longer exists in the cluster.
	ErrLost = lock.ErrLost
)

var (
	// ErrHeld matches every [HeldError].
	ErrHeld = lock.ErrHeld
	// ErrLimit is returned by Lock and TryLock if the session waits for the lock, or holds it,
	// under the same name with another limit.
	ErrLimit = httpwire.ErrLimit
)

// ErrStreamEnded matches the last error of a stream that the server has ended. The text has the
// reason.
var ErrStreamEnded = errors.New("ended the stream")

// ErrStale means that a watch or wait may be missing changes: its agent is silent, or cannot confirm
// that it has all committed changes, for example because it is cut off from the majority.
var ErrStale = httpwire.ErrStale

// sessionClosed is the cause of a session's context after Close. It matches [ErrClosed], whose text
// is about a node.
type sessionClosed struct{}

func (sessionClosed) Error() string { return "kith: session closed" }

func (sessionClosed) Is(target error) bool { return target == ErrClosed }

// staleError matches [ErrStale]. It also matches its cause, if it has one.
type staleError struct {
	text  string
	cause error
}

// asStale returns err as an error that matches [ErrStale].
func asStale(err error) error {
	if errors.Is(err, ErrStale) {
		return err
	}
	if e, ok := errors.AsType[*outcome.Error](err); ok {
		err = e.Err // drop the operation, which may be an internal check
	}
	return &staleError{err.Error(), err}
}

func (e *staleError) Error() string { return e.text }

func (e *staleError) Is(target error) bool { return target == ErrStale }

func (e *staleError) Unwrap() error { return e.cause }

// silence means that an agent has sent nothing for some time.
type silence struct {
	missing string // such as "no reply within"
	time    time.Duration
}

func (e silence) Error() string { return fmt.Sprint(e.missing, " ", e.time.Round(time.Millisecond)) }

// isSilent reports whether err means that nothing has arrived, as opposed to a refusal.
func isSilent(err error) bool {
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e.Timeout() || sockerr.Unreachable(e)
	}
	_, silent := errors.AsType[silence](err)
	return silent
}

// OutcomeOf returns the outcome of a call from the error that it returned: [kithtype.Done] for nil,
// [kithtype.Unknown] for errors that contain none.
func OutcomeOf(err error) kithtype.Outcome { return outcome.Of(err) }

// UnreachableError means that no agent replied at an address. It matches [ErrTLS] or
// [fs.ErrPermission] if one of them is the reason.
type UnreachableError struct {
	// URL is the address of the API.
	URL string
	// Err is the cause.
	Err error
}

// Error returns the address and the cause.
func (e *UnreachableError) Error() string {
	if what, _ := tlsFailure(e.Err); what != "" {
		return fmt.Sprintf("kith: a server answers at %s, but %s: %v", e.URL, what, e.Err)
	}
	if errors.Is(e.Err, fs.ErrPermission) {
		return fmt.Sprintf("kith: no permission to connect to %s: %v", e.URL, e.Err)
	}
	return fmt.Sprintf("kith: no agent answers at %s: %v", e.URL, e.Err)
}

// Unwrap returns e.Err.
func (e *UnreachableError) Unwrap() error { return e.Err }

// Is reports whether target is [ErrTLS], and TLS has failed.
func (e *UnreachableError) Is(target error) bool {
	what, _ := tlsFailure(e.Err)
	return target == ErrTLS && what != ""
}

// ReplyError is a reply with a status other than 200.
type ReplyError struct {
	// URL is the address of the request.
	URL string
	// Code is the HTTP status of the reply, and Message its text.
	Code    int
	Message string
	// Err is the error of package kith, kv, lock or transport that the reply stands for, nil if
	// there is none.
	Err error

	reason  string // "" if the reply has none
	foreign bool   // the reply does not come from the kith API

	retryAfter time.Duration // 0 unless the status is 429
}

// Error returns the text of the reply. The status and the address follow, unless every agent would
// give the same reply.
func (e *ReplyError) Error() string {
	switch {
	case e.foreign: // the text may mean nothing without the status
		return fmt.Sprintf("kith: %d %s: %s (from %s)", e.Code, http.StatusText(e.Code), e.Message, e.URL)
	case e.reason == "", e.Code == http.StatusServiceUnavailable:
		return fmt.Sprintf("kith: %s (status %d from %s)", e.Message, e.Code, e.URL)
	}
	return "kith: " + e.Message
}

// Unwrap returns e.Err.
func (e *ReplyError) Unwrap() error { return e.Err }

// HeldError means that others hold a lock. It matches [ErrHeld].
type HeldError struct {
	// Lock is the name of the lock.
	Lock string
	// Holder is the first holder.
	Holder Slot
}

// Error returns the names of the lock and the holder.
func (e *HeldError) Error() string {
	return fmt.Sprintf("kith: %s is held by %s with token %d", e.Lock, e.Holder.Name, e.Holder.Token)
}

// Unwrap returns [ErrHeld].
func (e *HeldError) Unwrap() error { return ErrHeld }
