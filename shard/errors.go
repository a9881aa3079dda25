package shard

import (
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/shard/internal/rules"
)

// Errors of this package. Calls also return the errors that package kith defines for all calls to
// the cluster.
var (
	// ErrInvalid is returned for an invalid name, count or option.
	ErrInvalid = outcome.ErrInvalid
	// ErrCount means that the workers use another number of shards. The error contains a
	// *CountError.
	ErrCount = errors.New("shard: the counts differ")
	// ErrNoOwner means that the shard has no owner. For [Set.Call], it can also mean that the owner
	// does not accept calls.
	ErrNoOwner = errors.New("shard: no owner")
	// ErrNoWorkers means that no node runs the set. It also matches ErrNoOwner.
	ErrNoWorkers = fmt.Errorf("%w: the set has no workers", ErrNoOwner)
	// ErrStuck is returned by [Set.Run] if functions have not returned after their contexts ended.
	ErrStuck = errors.New("shard: a function does not return")
	// ErrDrainTimeout is the cause of a shard's context if draining takes too long. The contexts of
	// the shard's running calls end with the same cause. See [DrainTimeout].
	ErrDrainTimeout = errors.New("shard: draining took too long")
	// ErrLoadTimeout is the cause with which the context of a shard ends if loading takes too long,
	// and another worker can take the shard. See [LoadTimeout].
	ErrLoadTimeout = rules.ErrLoadTimeout
)

// CountError contains the two counts of an [ErrCount].
type CountError struct {
	// Count is the count of this call, and Actual the count that the workers use. Actual is 0 during
	// [Reshard].
	Count, Actual int
	// Node runs a worker that uses Actual.
	Node string
}

// Error implements error.
func (e *CountError) Error() string {
	if e.Actual == 0 {
		return "shard: the count is being changed"
	}
	return fmt.Sprintf("shard: this node uses %d shards, but %s uses %d", e.Count, e.Node, e.Actual)
}

// Is reports whether target is ErrCount.
func (e *CountError) Is(target error) bool { return target == ErrCount }

// notDone returns the error of a call that had no effect.
func notDone(op, name string, err error) error {
	if _, ok := errors.AsType[*CountError](err); ok {
		const hint = "to change the count, stop all workers first or use another name"
		return &outcome.Error{Op: op, Name: name, Err: err, Outcome: outcome.NotDone, Hint: hint}
	}
	return outcome.With(op, name, err, outcome.NotDone)
}
