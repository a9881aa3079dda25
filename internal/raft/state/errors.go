package state

import (
	"errors"
	"fmt"
)

// ErrFuture is returned by Changes for a revision that this machine has not reached yet (S16).
var ErrFuture = errors.New("state: revision not reached yet")

// CompactedError is returned by Changes when the history does not go back to the revision
// asked for (S16): read the current state and continue from its revision.
type CompactedError struct {
	Compacted uint64 // changes up to and including this revision are forgotten
	Current   uint64 // the machine's revision
}

// Error implements error.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("state: changes up to revision %d are forgotten; the current one is %d", e.Compacted, e.Current)
}

// UnknownCommandError means that this release cannot apply an entry or restore a snapshot: a newer release wrote it.
// The node must stop, since skipping it would make its state differ from the others' (S9).
type UnknownCommandError struct {
	Index uint64 // of the entry or the snapshot
	Err   error
}

// Error implements error.
func (e *UnknownCommandError) Error() string {
	return fmt.Sprintf("state: entry %d cannot be applied: %v", e.Index, e.Err)
}

// Unwrap returns the cause.
func (e *UnknownCommandError) Unwrap() error { return e.Err }

// CorruptError means that a stream is not a complete, valid snapshot.
type CorruptError struct {
	Offset int64 // the position of the damaged part, in bytes
	Err    error
}

// Error implements error.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("state: snapshot damaged at offset %d: %v", e.Offset, e.Err)
}

// Unwrap returns the cause; if reading failed, the reader's error.
func (e *CorruptError) Unwrap() error { return e.Err }
