// Package outcome defines the errors of calls to the cluster. Each contains the outcome of the call: it had no effect, it
// took effect, or that is unknown.
package outcome

import (
	"errors"
	"fmt"
	"strings"

	"github.com/kith-go/kith/kithtype"
)

// Outcome says whether a call that returned an error took effect.
type Outcome = kithtype.Outcome

// The outcomes, in ascending order.
const (
	NotDone = kithtype.NotDone
	Unknown = kithtype.Unknown
	Done    = kithtype.Done
)

var (
	// ErrUnknown matches, with errors.Is, every error whose outcome is Unknown.
	ErrUnknown = errors.New("kith: unknown outcome")
	// ErrClosed means that the node was closed or has left.
	ErrClosed = errors.New("kith: node closed")
	// ErrOverloaded means that too many calls are in progress on this node.
	ErrOverloaded = errors.New("kith: overloaded")
	// ErrInvalid means that the request is malformed, for example because of an empty name.
	ErrInvalid = errors.New("kith: invalid")
	// ErrTooLarge means that a name, a value or the whole request exceeds a limit.
	ErrTooLarge = errors.New("kith: too large")
	// ErrQuota means that the state would exceed the cluster's quota.
	ErrQuota = errors.New("kith: quota reached")
	// ErrNotMember means that the cluster's peers list does not have this node.
	ErrNotMember = errors.New("kith: not a member of the cluster")
	// ErrStateLost means that this node cannot use its state directory: it is damaged, its disk has failed, or another node
	// has a copy of it.
	ErrStateLost = errors.New("kith: this node has lost its state")
	// ErrRemoved means that this node was a member of the cluster and was removed.
	ErrRemoved = errors.New("kith: this node was removed from the cluster")
	// ErrNoQuorum means that no leader, or no majority of the voters, answered in time.
	ErrNoQuorum = errors.New("kith: no majority of the voters answers")
	// ErrUnreachable means that the other node does not answer.
	ErrUnreachable = errors.New("kith: peer unreachable")
	// ErrSessionEnded means that the session that the request belongs to has ended.
	ErrSessionEnded = errors.New("kith: session ended")
	// ErrNoMessages means that this node carries no messages.
	ErrNoMessages = errors.New("kith: this node carries no messages")
)

// Error is the error of a call to the cluster.
type Error struct {
	// Op and Name describe the call, as in `set "a/b"`. Name may be empty.
	Op, Name string
	Outcome  Outcome
	Err      error  // the cause
	Hint     string // what prevented the call, and the remedy; may be empty
}

// Error implements error.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Op)
	if e.Name != "" {
		fmt.Fprintf(&b, " %q", e.Name)
	}
	fmt.Fprintf(&b, ": %v", e.Err)
	if e.Outcome != Done { // Err is what a function has returned, and "done" would read like success
		fmt.Fprintf(&b, " (%s)", e.Outcome)
	}
	if e.Hint != "" {
		b.WriteString(": ")
		b.WriteString(e.Hint)
	}
	return b.String()
}

// Unwrap returns the cause and, if the outcome is unknown, ErrUnknown.
func (e *Error) Unwrap() []error {
	if e.Outcome == Unknown {
		return []error{e.Err, ErrUnknown}
	}
	return []error{e.Err}
}

// Of returns the outcome of the *Error in err's chain, Done for nil, and Unknown if err contains none.
func Of(err error) Outcome {
	if err == nil {
		return Done
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Outcome
	}
	return Unknown
}

// AsUnknown returns err so that it also matches ErrUnknown. Handlers return it if a call may have run elsewhere.
func AsUnknown(err error) error { return unknownError{err} }

type unknownError struct{ error }

func (e unknownError) Unwrap() []error { return []error{e.error, ErrUnknown} }

// With returns err as an *Error about op and name. If err is an *Error, the result keeps its
// outcome and hint. Any other error gets the outcome in the argument otherwise. With returns nil
// for nil.
func With(op, name string, err error, otherwise Outcome) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return &Error{Op: op, Name: name, Outcome: e.Outcome, Err: e.Err, Hint: e.Hint}
	}
	return &Error{Op: op, Name: name, Outcome: otherwise, Err: err}
}

// Exactly is like With, but always sets the outcome to o. Use it if err may be the cause of a
// context.
func Exactly(op, name string, err error, o Outcome) error {
	err = With(op, name, err, o)
	if e, ok := err.(*Error); ok {
		e.Outcome = o
	}
	return err
}

// AtLeast returns err with the outcome o, unless err is an *Error with a higher outcome. The order
// is NotDone, Unknown, Done. Use it when err comes from a later step or attempt, and an earlier
// step had the outcome o. It returns nil for nil.
func AtLeast(err error, o Outcome) error {
	if err == nil {
		return nil
	}

	e, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return &Error{Outcome: o, Err: err}
	case e.Outcome >= o:
		return err
	}
	raised := *e
	raised.Outcome = o
	return &raised
}
