package lock

import (
	"fmt"
	"sync/atomic"
)

// Fence protects a store from writes of holders that have lost the lock: it refuses tokens lower than the highest one that it
// has seen.
//
// The zero Fence has seen no token. A store that outlives its process saves Highest with its data, and continues with NewFence. A
// Fence is safe for concurrent use and must not be copied. Check the token in the same critical section or transaction as the write.
type Fence struct {
	highest atomic.Uint64
}

// NewFence returns a Fence that has seen tokens up to highest.
func NewFence(highest uint64) *Fence {
	f := new(Fence)
	f.highest.Store(highest)
	return f
}

// Check returns a *StaleTokenError if token is 0 or lower than a token that the Fence has seen. A
// nil Fence refuses all tokens with ErrInvalid.
func (f *Fence) Check(token uint64) error {
	if f == nil {
		return fmt.Errorf("%w: the fence is nil", ErrInvalid)
	}

	for {
		highest := f.highest.Load()
		if token < highest || token == 0 {
			return &StaleTokenError{Token: token, Highest: highest}
		}
		if token == highest || f.highest.CompareAndSwap(highest, token) {
			return nil
		}
	}
}

// Highest returns the highest token that Check has accepted, or 0 if it has accepted none.
func (f *Fence) Highest() uint64 {
	if f == nil {
		return 0
	}
	return f.highest.Load()
}

// StaleTokenError is returned by [Fence.Check].
type StaleTokenError struct {
	// Token is the refused token, and Highest the highest token that Check has accepted.
	Token, Highest uint64
}

// Error implements error.
func (e *StaleTokenError) Error() string {
	return fmt.Sprintf("lock: the token %d is stale: the highest is %d", e.Token, e.Highest)
}
