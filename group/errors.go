package group

import (
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
)

// Errors of this package. Calls also return the errors that package kith defines for all calls to
// the cluster. kith.OutcomeOf reports whether the call took effect.
var (
	// ErrNoMember is returned by Leader if the group has no members, and by Revoke if none has the token.
	ErrNoMember = errors.New("group: no such member")
	// ErrOrder is returned if the members of the group do not use the same order: all must use [ByPID], or none.
	ErrOrder = errors.New("group: the members use another order")
	// ErrInvalid is returned for malformed requests, such as an empty name or a number of leaders below one.
	ErrInvalid = outcome.ErrInvalid
	// ErrTooLarge is returned if a name or a member's data exceeds the cluster's limits.
	ErrTooLarge = outcome.ErrTooLarge
	// ErrQuota is returned if the state would exceed the cluster's quota.
	ErrQuota = outcome.ErrQuota
	// ErrFull is returned if the group has as many members as the cluster's limits permit.
	ErrFull = queue.ErrFull
	// ErrTaken is returned if this node has a member of that name in the group already.
	ErrTaken = queue.ErrTaken
)

// Causes with which the context of a [Member] ends. Others are kith.ErrSessionEnded, kith.ErrClosed, and the reason
// why consensus has stopped on the node.
var (
	// ErrLeft means that Leave was called.
	ErrLeft = queue.ErrLeft
	// ErrRevoked means that the member was asked to leave, with Revoke. It keeps its position until it does.
	ErrRevoked = queue.ErrRevoked
	// ErrLost means that others have removed the member.
	ErrLost = queue.ErrLost
)

func notDone(op, name string, err error) error { return queue.NotDone(op, name, err, "") }

// orderError translates the state machine's error about a different limit into ErrOrder. The state
// machine stores the number of leaders as the queue's limit.
func orderError(err error) error {
	if _, ok := errors.AsType[*queue.LimitError](err); !ok {
		return err
	}
	e, _ := errors.AsType[*outcome.Error](err)
	return notDone(e.Op, e.Name, fmt.Errorf("%w: %w", ErrOrder, e.Err))
}
