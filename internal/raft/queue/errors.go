package queue

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Errors that packages lock and group export.
var (
	// ErrFull: the queue has as many slots as the cluster's limits permit.
	ErrFull = errors.New("kith: the queue is full")
	// ErrTaken: the session has a slot with this member name in the queue already.
	ErrTaken = errors.New("kith: the name is in the queue already")

	// ErrLeft: the owner gave the slot up.
	ErrLeft = errors.New("kith: released")
	// ErrRevoked: the owner was asked to give the slot up (S13).
	ErrRevoked = errors.New("kith: revoked")
	// ErrLost: the slot is not in the queue any more, although its owner did not leave.
	ErrLost = errors.New("kith: lost")
)

// LimitError means that the member is already in the queue with a different limit, or that one of
// the two limits is 0 and the other is not.
type LimitError struct {
	Wanted, Actual uint64 // 0: all slots hold
}

// Error implements error.
func (e *LimitError) Error() string {
	return fmt.Sprintf("in the queue with the limit %d, not %d", e.Actual, e.Wanted)
}

// HeldError means that the slot would have to wait.
type HeldError struct {
	Holder *state.Slot // at the head, without its data
}

// Error implements error.
func (e *HeldError) Error() string {
	return fmt.Sprintf("held by %s with the token %d", Name(e.Holder.Member), e.Holder.Token)
}

// NotDone returns the error of a call that changed nothing.
func NotDone(op, name string, err error, hint string) error {
	return &outcome.Error{Op: op, Name: name, Outcome: outcome.NotDone, Err: err, Hint: hint}
}

// Refused returns the error for a result whose code is not OK. wanted is the limit that was asked for.
func Refused(op, name string, r *statepb.Result, wanted uint64) error {
	switch r.Code {
	case statepb.Result_QUEUE_FULL:
		return NotDone(op, name, ErrFull, r.Detail)
	case statepb.Result_NO_SLOT:
		return NotDone(op, name, ErrLost, r.Detail)
	case statepb.Result_LIMIT_MISMATCH:
		return NotDone(op, name, &LimitError{Wanted: wanted, Actual: r.Limit}, "leave before you use another limit")
	case statepb.Result_NOT_HELD:
		return NotDone(op, name, &HeldError{Holder: state.DecodeSlot(r.Holder)}, "")
	}
	return replica.Refused(op, name, r)
}

// isResultLost reports whether a command has failed only because the cluster has forgotten its
// result, as after an observer's snapshot (S8). The command cannot take effect later.
func isResultLost(err error) bool {
	e, ok := errors.AsType[*outcome.Error](err)
	return ok && errors.Is(e.Err, outcome.ErrUnknown)
}

// Temporary reports whether entering a queue may succeed later.
func Temporary(err error) bool {
	return isResultLost(err) || slices.ContainsFunc([]error{
		outcome.ErrSessionEnded, outcome.ErrNoQuorum, outcome.ErrOverloaded, outcome.ErrStateLost, outcome.ErrRemoved,
	}, func(target error) bool { return errors.Is(err, target) })
}
