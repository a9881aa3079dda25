//go:build !linux

package harness

import (
	"errors"
	"io"
	"time"
)

// exactTimer exists only on Linux.
type exactTimer struct{ io.Closer }

func newExactTimer() (exactTimer, error) { return exactTimer{}, errors.ErrUnsupported }

func (exactTimer) sleepUntil(time.Time) error { return errors.ErrUnsupported }
