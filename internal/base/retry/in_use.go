package retry

import "errors"

// ErrInUse means that another process has a port or a directory, which it may release soon.
var ErrInUse = errors.New("kith: in use by another process")

// InUse returns an error that has the text of err, and matches both err and ErrInUse.
func InUse(err error) error { return inUseError{err} }

type inUseError struct{ error }

func (e inUseError) Unwrap() error { return e.error }

func (inUseError) Is(target error) bool { return target == ErrInUse }
