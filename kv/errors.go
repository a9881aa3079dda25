package kv

import (
	"errors"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// Errors of this package. Calls also return the errors that package kith defines for all calls to
// the cluster. kith.OutcomeOf reports whether the call took effect.
var (
	// ErrNotFound is returned by Get if the key does not exist.
	ErrNotFound = errors.New("kv: no such key")
	// ErrNotHeld is returned if the lock or group membership in IfHeld is not held.
	ErrNotHeld = errors.New("kv: not held")
	// ErrInvalid is returned for malformed requests, such as an empty key or one that is not UTF-8.
	ErrInvalid = outcome.ErrInvalid
	// ErrTooLarge is returned if a key, a value or a transaction exceeds the cluster's limits.
	// The text contains the size and the limit.
	ErrTooLarge = outcome.ErrTooLarge
	// ErrQuota is returned if the keys would exceed the cluster's quota. Deleting still works.
	ErrQuota = outcome.ErrQuota
)

// Errors of the codec that [Encrypted] returns. A [View] wraps them in a *DecodeError.
var (
	// ErrNotEncrypted is returned for a value that was not written with such a codec.
	ErrNotEncrypted = errors.New("kv: the value is not encrypted")
	// ErrUnknownEncryptionKey is returned for a value whose encryption key is not in the keyring.
	ErrUnknownEncryptionKey = errors.New("kv: unknown encryption key")
	// ErrAltered is returned for a value that was changed or truncated after its encryption.
	ErrAltered = errors.New("kv: the encrypted value was altered")
)

// ConflictError is returned if a condition on a key, a prefix or an event did not hold. Nothing was
// changed.
type ConflictError struct {
	Key string // or the prefix, or the event's name
	// Wanted is the condition that did not hold.
	Wanted Condition
	// Actual is the revision of the key or event, 0 if it does not exist. For [IfUnchanged] it is
	// the revision of the last change under the prefix, or 0 if the cluster remembers no such change
	// but may have forgotten one.
	Actual Revision
}

// Error implements error.
func (e *ConflictError) Error() string { return "kv: conflict: " + e.Wanted.explain(e.Actual) }

// BoundError is returned if the sum of [Store.Add] or [OpAdd] would pass a [Bound]. Nothing was changed.
type BoundError struct {
	// Key is the name of the key.
	Key string
	// Value is the key's current value, 0 if it does not exist. In a transaction, Value and TTL
	// include the effects of the earlier operations, although those were undone.
	Value int64
	// TTL is the time until the key expires; 0 if it does not exist or does not expire.
	TTL time.Duration
	// Bound is the parameter of the [AtMost] or [AtLeast] that has refused the sum.
	Bound int64
}

// Error implements error.
func (e *BoundError) Error() string {
	return fmt.Sprintf("kv: out of bounds: %q is %d, and the sum would be beyond %d", e.Key, e.Value, e.Bound)
}

// DecodeError is returned by a [View] if its codec cannot decode a value.
type DecodeError struct {
	Key string // without the view's prefix
	// Revision is the revision of the value.
	Revision Revision
	Err      error // the codec's error
}

// Error implements error.
func (e *DecodeError) Error() string {
	return fmt.Sprintf("kv: the value at revision %d cannot be decoded: %v", e.Revision, e.Err)
}

// Unwrap returns the codec's error.
func (e *DecodeError) Unwrap() error { return e.Err }
