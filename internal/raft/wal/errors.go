package wal

import (
	"errors"
	"fmt"
)

// Errors of a [Log].
var (
	// ErrFailed: a write or a sync failed, now or earlier. The content on disk is unknown, so the
	// log cannot be used any more (S4). The error also wraps the cause.
	ErrFailed = errors.New("the log failed")
	// ErrExhausted: disk space, a quota, file descriptors or memory have run out, or the next segment cannot be
	// prepared for another reason, and Options.Wait gave up. Nothing that was acknowledged is lost. If a part of the
	// batch was written, the log must be opened again; otherwise later calls can succeed.
	ErrExhausted = errors.New("the log cannot continue for now")
	// ErrClosed: the log is closed.
	ErrClosed = errors.New("the log is closed")
	// ErrTooLarge: the batch has more than 1 GiB. Nothing was written.
	ErrTooLarge = errors.New("the batch is too large")
	// ErrVersion: another release wrote the log.
	ErrVersion = errors.New("the log has the format of another release")
)

// DamageError reports that the log's content is not what was written, in a way that no crash
// explains. The log must not be used (S3).
type DamageError struct {
	File   string
	Offset int64 // in bytes
	What   string
}

// Error returns the place, the problem and the remedy.
func (e *DamageError) Error() string {
	return fmt.Sprintf("wal: %s is damaged at offset %d: %s; this node's state cannot be trusted: check the disk, then remove the node's "+
		"whole state directory (not only the log), and it rejoins as a new member", e.File, e.Offset, e.What)
}
